package push

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/rpc/pace"
	"consul.internal/view"
)

const (
	// maxQueuedAsks limits the bytes of queued Asks across all sessions. Above the limit, the connection stops reading.
	maxQueuedAsks = 4 << 20
	// maxReplies limits the bytes of unsent answers. Above the limit, the connection is closed. That happens only if the peer stops
	// reading.
	maxReplies = 4 << 20
)

// sharedConn is the serving side of a shared connection. One goroutine reads, and one writes; see shared_writer.go.
type sharedConn struct {
	*conn
	woken chan struct{} // wakes the writer; capacity 1
	wg    sync.WaitGroup

	// mu guards the fields below. Never hold it while calling a subscriber, because the subscriber's wake callback locks it.
	mu       sync.Mutex
	sessions map[uint64]*serverSession
	counts   map[string]int   // number of sessions by datacenter
	watched  map[Request]bool // refused requests that await an opRetry; the value is answer.Relayed
	ready    []*serverSession // sessions that may have events
	replies  []byte           // frames that the writer sends before any event
	askBytes int              // size of the waiting Asks
	drained  sync.Cond        // signals that askBytes has fallen
	window   pace.Window
}

// serverSession is one session of a sharedConn.
type serverSession struct {
	id         uint64
	datacenter string
	subscriber view.Subscriber
	cancel     context.CancelFunc
	retry      *time.Timer  // wakes the session at the time requested by subscriber.Next
	unread     atomic.Int64 // event bytes not yet acknowledged by opRead; see maxUnread
	ended      atomic.Bool

	// guarded by sharedConn.mu
	queued bool     // the session is in sharedConn.ready
	asks   [][]byte // encoded Asks that wait for subscriber.Send
	asking bool     // a goroutine sends the asks

	writerState // used only by the writer
}

func newSharedConn(c *conn) *sharedConn {
	s := &sharedConn{
		conn: c, woken: make(chan struct{}, 1),
		sessions: map[uint64]*serverSession{}, counts: map[string]int{}, watched: map[Request]bool{},
	}
	s.drained.L = &s.mu
	return s
}

// run serves sessions until the connection ends. first is the session request from the hello.
func (c *sharedConn) run(ctx context.Context, first Request) error {
	ctx, cancel := context.WithCancel(ctx)
	c.wg.Go(func() {
		c.write(ctx)
		cancel()      // unblocks the reader if it is waiting for a subscriber
		_ = c.Close() // unblocks the reader
	})
	err := c.open(ctx, firstSession, first)
	for err == nil {
		err = c.read(ctx)
	}
	cancel()
	_ = c.Close() // unblocks the writer
	c.mu.Lock()
	all := c.all()
	c.mu.Unlock()
	for _, s := range all {
		c.end(s, nil)
	}
	c.wg.Wait()
	return err
}

// all returns the sessions. The caller holds c.mu.
func (c *sharedConn) all() []*serverSession {
	all := make([]*serverSession, 0, len(c.sessions))
	for _, s := range c.sessions {
		all = append(all, s)
	}
	return all
}

// read processes one frame.
func (c *sharedConn) read(ctx context.Context) error {
	data, err := readFrame(c.in, maxAsk)
	if err != nil {
		return err
	}
	f, err := parseShared(data)
	if err != nil {
		return err
	}
	c.mu.Lock()
	s := c.sessions[f.session]
	c.mu.Unlock()
	switch {
	case f.op == opOpen:
		var r Request
		if s != nil || len(f.body) > maxRequest || f.decode(c.server.codec, &r) != nil {
			return errSharedFrame
		}
		return c.open(ctx, f.session, r)
	case f.op == opPing:
		c.wakeBeat()
	case f.op == opProbe:
		c.answerProbe()
	case f.op == opEcho:
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.window.Echoed() {
			return errSharedFrame
		}
		notify.Signal(c.woken)
	case s == nil: // the session has just ended
	case f.op == opAsk:
		c.queueAsk(s, f.body)
	case f.op == opClose:
		c.end(s, nil)
	case f.op == opRead:
		n, err := f.number(uint64(s.unread.Load()))
		if err != nil {
			return err
		}
		s.unread.Add(-int64(n))
		c.wakeSession(s)
	}
	return nil
}

// open starts a session or refuses it. An error ends the connection.
func (c *sharedConn) open(ctx context.Context, id uint64, r Request) error {
	// Mark s as queued, so that wakeSession does not queue it before it has a subscriber.
	s := &serverSession{id: id, datacenter: r.Datacenter, queued: true}
	ctx, s.cancel = context.WithCancel(ctx)
	err := c.room(r)
	if err == nil {
		s.subscriber, err = c.server.admit(ctx, r, func() { c.wakeSession(s) })
	}
	a := answerOf(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		s.beatDue, s.retry = true, time.AfterFunc(maxAge, func() { c.wakeSession(s) })
		c.sessions[id], c.ready = s, append(c.ready, s)
		c.counts[r.Datacenter]++
	} else {
		s.cancel()
	}
	if errors.Is(err, fault.Unavailable) && len(c.watched) < maxShared {
		c.watched[r], a.Watched = a.Relayed, true
	}
	return c.reply(opAnswer, id, a)
}

// room returns an error if a session for r would exceed the connection's limits.
func (c *sharedConn) room(r Request) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sessions) < maxShared && c.counts[r.Datacenter] < maxPerDatacenter {
		return nil
	}
	return fault.Newf(fault.RateLimited, "a server may subscribe to %d datacenters at another one, and %d times to each",
		maxShared, maxPerDatacenter)
}

// reply queues a frame with a message. The caller holds c.mu.
func (c *sharedConn) reply(o op, id uint64, message any) error {
	body, err := c.server.codec.Encode(message)
	if err != nil {
		return err
	}
	c.replies = sharedFrame{o, id, body}.append(c.replies)
	notify.Signal(c.woken)
	if len(c.replies) > maxReplies {
		return fault.Newf(fault.RateLimited, "another server opens sessions for catalog updates, and does not read the answers")
	}
	return nil
}

// end ends a session. If why is not nil, end sends it to the peer.
func (c *sharedConn) end(s *serverSession, why error) {
	if s.ended.Swap(true) {
		return
	}
	s.cancel()
	s.retry.Stop()
	_ = s.subscriber.Close() // never fails
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sessions, s.id)
	if c.counts[s.datacenter]--; c.counts[s.datacenter] == 0 {
		delete(c.counts, s.datacenter)
	}
	if why != nil {
		_ = c.reply(opEnd, s.id, answerOf(why)) // if maxReplies is exceeded, the next opOpen ends the connection
	}
}

// queueAsk hands an Ask to the session's own goroutine, because resolving its token may block.
func (c *sharedConn) queueAsk(s *serverSession, ask []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.askBytes > maxQueuedAsks {
		c.drained.Wait()
	}
	s.asks, c.askBytes = append(s.asks, ask), c.askBytes+len(ask)+eventCost
	if !s.asking {
		s.asking = true
		c.wg.Go(func() { c.sendAsks(s) })
	}
}

func (c *sharedConn) sendAsks(s *serverSession) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(s.asks) > 0 {
		ask := s.asks[0]
		s.asks = s.asks[1:]
		c.mu.Unlock()
		if !s.ended.Load() {
			if err := c.server.sendAsk(s.subscriber, ask); err != nil {
				c.end(s, err)
			}
		}
		c.mu.Lock()
		c.askBytes -= len(ask) + eventCost
		c.drained.Signal()
	}
	s.asks, s.asking = nil, false
}

// wakeSession queues a session for the writer. It never blocks.
func (c *sharedConn) wakeSession(s *serverSession) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.queued && !s.ended.Load() {
		s.queued, c.ready = true, append(c.ready, s)
		notify.Signal(c.woken)
	}
}
