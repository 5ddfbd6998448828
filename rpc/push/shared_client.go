package push

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/rpc/codec"
	"consul.internal/view"
)

// sharedIdle is how often a shared connection checks that it is in use.
const sharedIdle = 10 * time.Second

var errSharedClosed = fault.Newf(fault.Unavailable, "the connection for catalog updates was closed; the server connects again")

// sharedClient is the subscribing side of a shared connection. Its reader never waits for a session.
type sharedClient struct {
	wire      *Session // has the connection and queues the writes
	heartbeat time.Duration
	life      context.Context
	end       context.CancelFunc

	mu       sync.Mutex // guards the fields below and those of the sessions
	sessions map[uint64]*sharedSession
	refused  map[Request]error // cached refusals, each kept until its opRetry
	last     uint64            // number of the last session
	heard    time.Time         // when the last frame arrived
	pinged   bool              // a ping was sent since the last opBeat
	wanted   bool              // a session was requested since the last check for idleness
	err      error             // why the connection has ended
}

func newSharedClient(ctx context.Context, wire *Session, heartbeat time.Duration) *sharedClient {
	c := &sharedClient{
		wire: wire, heartbeat: heartbeat, sessions: map[uint64]*sharedSession{}, refused: map[Request]error{}, heard: time.Now(),
	}
	c.life, c.end = context.WithCancel(ctx)
	return c
}

// responsive reports whether the server has missed fewer than two heartbeats, beyond the slack of its path.
// The caller holds c.mu.
func (c *sharedClient) responsive() bool {
	return c.err == nil && c.life.Err() == nil && time.Since(c.heard) <= 2*c.heartbeat+c.wire.trip.Slack()
}

// usableFor reports whether c can handle r without a new connection. A responsive connection always can. An unresponsive connection
// is still used if it has a cached refusal for r and carries other sessions. Redialing would end those sessions, although the
// network may only be lossy.
func (c *sharedClient) usableFor(r Request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.responsive() || (c.refused[r] != nil && len(c.sessions) > 0)
}

// add registers a session. The caller holds c.mu, unless the reader has not started.
func (c *sharedClient) add(r Request) *sharedSession {
	c.last++
	s := &sharedSession{client: c, id: c.last, request: r, changed: make(chan struct{}, 1)}
	c.sessions[s.id], c.wanted = s, true
	return s
}

func (c *sharedClient) open(ctx context.Context, r Request) (view.Session, error) {
	body, err := c.wire.codec.Encode(r)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.wanted = true
	if err = c.refused[r]; err == nil {
		err = c.send(sharedFrame{opOpen, c.last + 1, body})
	}
	if err != nil {
		c.mu.Unlock()
		return nil, err
	}
	s := c.add(r)
	c.mu.Unlock()
	return s.await(ctx)
}

// send queues a frame. The caller holds c.mu.
func (c *sharedClient) send(f sharedFrame) error {
	if c.err != nil {
		return c.err
	}
	err := c.wire.write(f.append(nil))
	if err != nil {
		c.end()
	}
	return err
}

// run reads until the connection fails, is closed, or is no longer used.
func (c *sharedClient) run() {
	var wg sync.WaitGroup
	wg.Go(c.closeWhenIdle)
	var err error
	for err == nil {
		err = c.read()
	}
	c.mu.Lock()
	c.err = err
	for _, s := range c.sessions {
		s.fail(err)
	}
	c.mu.Unlock()
	c.end()
	wg.Wait()
	_ = c.wire.Close() // already closed; called again to wait for pending writes
}

func (c *sharedClient) closeWhenIdle() {
	defer c.wire.conn.Close() // unblocks the reader
	tick := time.NewTicker(sharedIdle)
	defer tick.Stop()
	for idle := false; !idle; {
		select {
		case <-c.life.Done():
			return
		case <-tick.C:
		}
		c.mu.Lock()
		idle, c.wanted = len(c.sessions) == 0 && !c.wanted, false
		c.mu.Unlock()
	}
}

// noteStamp dates the following events. The caller holds c.mu.
func (c *sharedClient) noteStamp(stamp []byte) {
	if c.wire.clock.note(stamp) {
		_ = c.send(sharedFrame{op: opProbe}) // a failure ends the connection
	}
}

// read processes one frame.
func (c *sharedClient) read() error {
	data, err := readFrame(c.wire.in, maxAsk)
	if err != nil {
		return readError(err)
	}
	f, err := parseShared(data)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard = time.Now()
	switch f.op {
	case opBeat:
		ms, err := f.number(uint64(maxAge.Milliseconds()))
		if err != nil {
			return err
		}
		_, size := binary.Uvarint(f.body)
		c.noteStamp(f.body[size:])
		c.pinged = false
		for _, s := range c.sessions {
			s.beat(time.Duration(ms) * time.Millisecond)
		}
		return nil
	case opStamp:
		c.noteStamp(f.body)
		return nil
	case opProbed:
		c.wire.clock.answered()
		return nil
	case opMark:
		return c.send(sharedFrame{op: opEcho})
	case opRetry:
		var r Request
		err := f.decode(c.wire.codec, &r)
		delete(c.refused, r)
		return err
	}
	if s := c.sessions[f.session]; s != nil {
		return s.receive(f)
	}
	return nil // the session has just been closed
}

// sharedSession is one session of a sharedClient. It implements view.Session.
type sharedSession struct {
	client  *sharedClient
	id      uint64
	request Request
	changed chan struct{} // wakes await and Recv; capacity 1
	stop    func() bool   // cancels the context.AfterFunc that closes the session

	accepted bool
	queue    []arrival
	parts    []byte        // leading parts of the next event's content
	unread   int           // bytes received, consumed or not, that no opRead has acknowledged; see maxUnread
	read     int           // bytes that Recv has consumed since the last opRead
	position view.Position // of the last heartbeat or opJoin
	joined   bool          // each opBeat counts as a heartbeat of this session
	heard    time.Time     // when the last event arrived
	err      error         // why the session has ended
}

// arrival is an event that waits for Recv.
type arrival struct {
	head
	content []byte
	at      time.Time
	delay   time.Duration // see view.Event.Delay
	cost    int           // bytes counted towards maxUnread; 0 for a heartbeat from an opBeat
}

// await waits for the server's answer.
func (s *sharedSession) await(ctx context.Context) (view.Session, error) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	s.stop = context.AfterFunc(ctx, func() { s.close(fault.With(fault.Unavailable, context.Cause(ctx))) })
	for !s.accepted && s.err == nil {
		s.wait()
	}
	if !s.accepted {
		s.stop()
		return nil, s.err
	}
	return s, nil
}

// wait releases the client's mu until the session has changed.
func (s *sharedSession) wait() {
	s.client.mu.Unlock()
	<-s.changed
	s.client.mu.Lock()
}

// receive processes a frame of the session. An error ends the connection.
func (s *sharedSession) receive(f sharedFrame) (err error) {
	switch f.op {
	case opAnswer, opEnd:
		return s.receiveAnswer(f)
	case opPart:
		if s.parts = append(s.parts, f.body...); len(s.parts) > codec.MaxMessage {
			return errSharedFrame
		}
	case opEvent:
		h, content, err := cutHead(f.body)
		if err != nil || s.unread >= maxUnread {
			return errSharedFrame
		}
		if s.parts != nil {
			content = append(s.parts, content...)
		}
		if len(content) == 0 {
			s.position = h.position
		}
		cost := len(content) + eventCost
		s.queue, s.unread = append(s.queue, arrival{h, content, s.client.heard, s.client.wire.clock.delay(), cost}), s.unread+cost
		s.parts, s.joined, s.heard = nil, false, s.client.heard
		notify.Signal(s.changed)
	case opJoin:
		s.joined = true
		s.position.Index, err = f.number(math.MaxUint64)
	case opLeave:
		s.joined = false
	}
	return err
}

func (s *sharedSession) receiveAnswer(f sharedFrame) error {
	c := s.client
	var a answer
	if err := f.decode(c.wire.codec, &a); err != nil {
		return err
	}
	switch {
	case f.op == opEnd:
		s.fail(fault.Newf(fault.Unavailable, "the server ended a stream of catalog updates: %s", a.Error))
	case a.Error == "":
		s.accepted = true
		notify.Signal(s.changed)
	default:
		s.fail(a.err())
		if a.Watched && len(c.refused) < maxShared {
			c.refused[s.request] = s.err
		}
	}
	return nil
}

// beat turns the connection's shared heartbeat (opBeat) into a heartbeat event for s. The shared heartbeat may not cover s, for
// example while the data for s waits behind other transfers. The event then has no position, and shows only that the server is
// alive.
func (s *sharedSession) beat(age time.Duration) {
	a := arrival{at: s.client.heard, delay: s.client.wire.clock.delay()}
	switch {
	case s.joined:
		a.head = head{age: age, position: s.position}
	case a.at.Sub(s.heard) < minHeartbeat, len(s.queue) > 0, !s.accepted:
		return
	}
	if n := len(s.queue); n > 0 && s.queue[n-1].cost == 0 {
		s.queue = s.queue[:n-1] // a slow reader needs only the latest heartbeat
	}
	s.queue = append(s.queue, a)
	notify.Signal(s.changed)
}

// fail ends the session. Recv returns err after the events that have arrived.
func (s *sharedSession) fail(err error) {
	delete(s.client.sessions, s.id)
	s.err = err
	notify.Signal(s.changed)
}

// Recv waits for the next event. The event's LeaderAge includes the time that it has spent in the queue.
func (s *sharedSession) Recv() (view.Event, error) {
	a, err := s.next()
	if err != nil {
		return view.Event{}, err
	}
	a.age += time.Since(a.at)
	e, err := decodeEvent(a.head, a.content, s.client.wire.codec)
	e.Delay = a.delay
	return e, err
}

func (s *sharedSession) next() (arrival, error) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(s.queue) == 0 {
		if s.err != nil {
			return arrival{}, s.err
		}
		s.wait()
	}
	a := s.queue[0]
	s.queue[0] = arrival{}
	if len(s.queue) == 1 {
		s.queue = s.queue[:0] // an idle session allocates nothing
	} else {
		s.queue = s.queue[1:]
	}
	if s.read += a.cost; s.read >= maxUnread/4 && s.err == nil {
		_ = c.send(numberFrame(opRead, s.id, uint64(s.read))) // if it fails, the connection ends
		s.unread, s.read = s.unread-s.read, 0
	}
	return a, nil
}

// Send queues an Ask to be sent to the server.
func (s *sharedSession) Send(a view.Ask) error {
	c := s.client
	body, err := c.wire.codec.Encode(a)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	return c.send(sharedFrame{opAsk, s.id, body})
}

// Ping asks for a heartbeat. All sessions of the connection share one heartbeat, so at most one ping is outstanding.
func (s *sharedSession) Ping() error {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pinged {
		return nil
	}
	c.pinged = true
	return c.send(sharedFrame{op: opPing})
}

// Peer returns the Peer of the shared connection.
func (s *sharedSession) Peer() view.Peer { return s.client.wire.Peer() }

// Close ends the session, and leaves the connection open.
func (s *sharedSession) Close() error {
	s.stop()
	s.close(errSharedClosed)
	return nil
}

func (s *sharedSession) close(why error) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	s.queue = nil
	if s.err == nil {
		s.fail(why)
		_ = c.send(sharedFrame{op: opClose, session: s.id}) // if it fails, the connection ends
	}
}

// Responsive reports whether heartbeats are still arriving on the shared connection.
func (s *sharedSession) Responsive() bool {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	return s.client.responsive()
}
