package push

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
	"consul.internal/view"
)

// ErrUnanswered is returned by Open if the server closes the connection without responding.
var ErrUnanswered = fault.Newf(fault.Unavailable,
	"the server closed the connection for catalog updates: it is shutting down, or refuses this agent (see its log)")

// Session is the agent's side of a session. It implements view.Session.
type Session struct {
	conn  net.Conn
	in    *bufio.Reader
	codec *codec.Codec
	pong  func() Pong // nil unless the session answers pings
	stop  func() bool // cancels the context.AfterFunc that closes conn
	clock senderClock
	trip  *roundtrip.Estimate // to the server; nil unless it is in a remote datacenter
	once  sync.Once
	wg    sync.WaitGroup // tracks the goroutines that flush and answer

	answer    Answerer // nil unless the session takes questions
	answering atomic.Int32
	life      context.Context // of the answers
	end       context.CancelFunc
	peer      view.Peer

	mu       sync.Mutex // guards the fields below
	out      []byte     // frames waiting to be sent
	flushing bool
	err      error // error from the last write
}

// Answerer answers a server's question, within rpc.AgentAnswerTime.
type Answerer func(context.Context, rpc.Question) rpc.Answer

// Client opens catalog update sessions with servers.
type Client struct {
	// Pong returns the answer to a server's ping. It is optional, and must be set before Open.
	Pong func() Pong
	// Answer is optional too, and needs Pong.
	Answer Answerer

	codec *codec.Codec
}

// NewClient returns a Client whose sessions share one codec.
func NewClient() (*Client, error) {
	c, err := codec.New()
	if err != nil {
		return nil, fmt.Errorf("could not create the codec for catalog updates: %w", err)
	}
	return &Client{codec: c}, nil
}

// Open starts a session on c and takes ownership of c, closing it on error, when the session is
// closed, or when ctx is done. If the server is full or busy, the error is a *view.LaterError of
// kind fault.RateLimited.
func (cl *Client) Open(ctx context.Context, c net.Conn, r Request, heartbeat time.Duration) (*Session, error) {
	return cl.open(ctx, c, r, heartbeat, false)
}

func (cl *Client) open(ctx context.Context, c net.Conn, r Request, heartbeat time.Duration, shared bool) (*Session, error) {
	const buffer = 4 << 10 // a heartbeat is 60 bytes, and most events are a few hundred
	s := &Session{conn: c, in: bufio.NewReaderSize(c, buffer), codec: cl.codec, trip: roundtrip.Of(ctx)}
	s.life, s.end = context.WithCancel(ctx)
	s.stop = context.AfterFunc(ctx, func() { _ = c.Close() }) // unblocks reads and writes
	if r.Datacenter == "" {                                   // answering pings on the local datacenter's session is enough
		s.pong, s.answer = cl.Pong, cl.Answer
	}
	h := hello{version, r.Datacenter, r.Hop, heartbeat, r.Node, s.pong != nil, shared, r.Limit, true, s.answer != nil}
	if err := s.handshake(h); err != nil {
		_ = s.Close() // the handshake error is the one to report
		if ctx.Err() != nil {
			err = fault.With(fault.Unavailable, context.Cause(ctx))
		}
		return nil, err
	}
	return s, nil
}

func (s *Session) handshake(h hello) error {
	began := time.Now()
	if err := s.send(h); err != nil {
		return ErrUnanswered
	}
	data, err := readFrame(s.in, maxAsk)
	if err != nil {
		return ErrUnanswered
	}
	var a answer
	if err := s.codec.Decode(data, &a); err != nil {
		return fault.Newf(fault.Invalid, "could not decode the server's answer to a connection for catalog updates: %w", err)
	}
	if a.Error != "" {
		return a.err()
	}
	if a.Version < minVersion || (h.Shared && !a.Shared) {
		return ErrOldServer
	}
	s.peer.NoQueries = !a.Queries
	s.clock = newSenderClock(min(time.Since(began), maxRoundTrip+s.trip.Excess()))
	return nil
}

func (s *Session) send(v any) error {
	b, err := appendMessage(nil, s.codec, v)
	if err != nil {
		return err
	}
	return s.write(b)
}

// maxUnsent limits the bytes queued for sending. It is twice what an agent needs to request the maximum number of subscriptions.
const maxUnsent = 32 << 20

// write queues a frame. Frames queued while a write is in progress are batched, because a newly
// connected agent sends an Ask for every name it subscribes to.
func (s *Session) write(b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.out) > maxUnsent {
		return fault.Newf(fault.Unavailable, "the server does not read this agent's catalog subscriptions; the agent connects again")
	}
	if s.err != nil {
		return fault.Newf(fault.Unavailable, "could not send a catalog subscription to the server: %w", s.err)
	}
	s.out = append(s.out, b...)
	if !s.flushing {
		s.flushing = true
		s.wg.Go(s.flush)
	}
	return nil
}

func (s *Session) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.out) > 0 && s.err == nil {
		b := s.out
		s.out = nil
		s.mu.Unlock()
		_, err := s.conn.Write(b)
		s.mu.Lock()
		s.err = err
	}
	s.flushing = false
}

// Send queues an Ask to be sent to the server.
func (s *Session) Send(a view.Ask) error { return s.send(a) }

// Ping asks for a heartbeat.
func (s *Session) Ping() error { return s.write(make([]byte, lengthSize)) }

// Peer returns the zero value, because only the dialer knows the server.
func (s *Session) Peer() view.Peer { return s.peer }

// Responsive always reports false, because a Session has no sign of life from the server beyond its own events. Only a connection
// shared by several sessions provides such a sign.
func (s *Session) Responsive() bool { return false }

// Recv waits for the next event.
func (s *Session) Recv() (view.Event, error) {
	data, err := s.readAnswering()
	for err == nil && (len(data) == stampSize || isProbe(data)) {
		if isProbe(data) {
			s.clock.answered()
		} else if s.clock.note(data) {
			_ = s.write(appendProbe(nil)) // if the write fails, the session ends anyway
		}
		data, err = s.readAnswering()
	}
	if err != nil {
		return view.Event{}, readError(err)
	}
	e, err := readEvent(data, s.codec)
	e.Delay = s.clock.delay()
	return e, err
}

func readError(err error) error {
	if errors.Is(err, io.EOF) {
		return fault.Newf(fault.Unavailable, "the server ended this agent's stream of catalog updates; the agent connects again")
	}
	return fmt.Errorf("could not read catalog updates from the server: %w", fault.With(fault.Unavailable, err))
}

func (s *Session) Close() error {
	var err error
	s.once.Do(func() {
		s.stop()
		s.mu.Lock() // so that no answer begins after the wait
		s.end()
		s.mu.Unlock()
		err = s.conn.Close()
		s.wg.Wait()
	})
	return err
}
