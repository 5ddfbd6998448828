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

	"consul.internal/internal/cpu"
	"consul.internal/internal/logx"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/rpc/codec"
	"consul.internal/view"
)

const (
	// helloTimeout is how long the server waits for an agent's hello frame.
	helloTimeout = 5 * time.Second
	// minHeartbeat and maxHeartbeat limit the interval that an agent can request.
	minHeartbeat = 100 * time.Millisecond
	maxHeartbeat = 10 * time.Second
	// blockedAfter is how long a write may block before a replacement writer is started.
	blockedAfter = 10 * time.Millisecond
	// writeTimeout is how long a write to an agent may block before the connection is closed.
	writeTimeout = 30 * time.Second
	// The server rejects new sessions while at least busyAgents connections are queued for a writer and the oldest has waited for
	// busyWait. This protects the existing sessions: agents abandon a server that is 600 ms late, and their reconnects would add
	// more load.
	busyAgents = 100
	busyWait   = 250 * time.Millisecond
)

// Request describes the session that an agent wants.
type Request struct {
	Datacenter string // "" means the server's own
	Hop        int    // number of servers on the session's path, including the receiver
	Node       string // the agent's name
	// Limit is the longest relay chain (detour) that the subscribing server accepts.
	Limit view.Detour `cbor:",omitempty"`
}

// Subscribe opens the server's side of a session; wake is as for view.Feed.Subscribe.
type Subscribe func(ctx context.Context, r Request, wake func()) (view.Subscriber, error)

type Deps struct {
	Subscribe Subscribe
	// LeaderAge returns the time since this server last heard from a leader.
	LeaderAge func() time.Duration
	// Lost is called with an agent's name when its connection ends, which may mean that
	// the agent has died. It must not block.
	Lost func(node string)
	// MayWrite reports whether a token has node:write for a node.
	MayWrite func(ctx context.Context, token, node string) bool
	// Untrusted is optional. It reports whether the node name sent on a connection must be ignored.
	Untrusted func(net.Conn) bool
	Logger    *zap.Logger
}

// Server serves the subscriptions of other agents.
type Server struct {
	deps    Deps
	codec   *codec.Codec
	writers writers
	began   time.Time // common time base for the heartbeats of shared connections
	wg      sync.WaitGroup

	oldAgentLog  logx.Throttle
	lastQuestion atomic.Uint64

	mu          sync.Mutex
	l           net.Listener
	conns       map[*conn]struct{}
	byNode      map[string][]*conn // connections of client agents, by folded node name
	hadLeader   bool               // result of the last checkLeader
	leaderTimer *time.Timer        // schedules checkLeader; nil while there are no connections
	closed      bool
}

// NewServer returns a Server. Open starts it.
func NewServer(deps Deps) (*Server, error) {
	c, err := codec.New()
	if err != nil {
		return nil, fmt.Errorf("could not create the codec for catalog updates: %w", err)
	}
	out := &Server{deps: deps, codec: c, began: time.Now(), conns: map[*conn]struct{}{}, byNode: map[string][]*conn{}}
	// Use only half the CPUs, leaving the rest for DNS while a change fans out to all agents.
	out.writers.open(max(1, cpu.Cores()/2))
	return out, nil
}

// Open starts accepting connections from l in the background. Closing the Server closes l.
func (s *Server) Open(_ context.Context, l net.Listener) error {
	s.mu.Lock()
	s.l = l
	s.mu.Unlock()
	s.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				if !errors.Is(err, net.ErrClosed) {
					s.deps.Logger.Error(
						"the listener for subscriptions failed; "+
							"agents cannot subscribe to catalog updates at this server until it is restarted", zap.Error(err))
				}
				return
			}
			s.wg.Go(func() { s.serve(c) })
		}
	})
	return nil
}

// Close ends all sessions.
func (s *Server) Close() error {
	s.mu.Lock()
	s.closed = true
	var err error
	if s.l != nil {
		err = s.l.Close()
	}
	for c := range s.conns {
		_ = c.Close() // unblocks its reader
	}
	s.mu.Unlock()
	s.wg.Wait()
	s.writers.close()
	return err
}

// Sessions returns the number of connected agents.
func (s *Server) Sessions() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

func (s *Server) serve(raw net.Conn) {
	const buffer = 1 << 10 // small, because there are many connections
	// Start in the busy state, so that no writer picks up c before it has a subscriber.
	c := &conn{Conn: raw, in: bufio.NewReaderSize(raw, buffer), server: s, writeState: busy}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		_ = raw.Close()
		return
	}
	s.conns[c] = struct{}{}
	if s.leaderTimer == nil {
		s.hadLeader = s.deps.LeaderAge() < view.LeaderSilence
		s.leaderTimer = time.AfterFunc(leaderInterval, s.checkLeader)
	}
	s.mu.Unlock()
	err := c.run()
	_ = c.Close() // the session has ended
	s.mu.Lock()
	delete(s.conns, c)
	closed := s.closed
	s.mu.Unlock()
	if c.node != "" && !closed {
		s.deps.Lost(c.node)
	}
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		s.deps.Logger.Debug("the subscriptions of an agent ended", zap.Stringer("agent", raw.RemoteAddr()), zap.Error(err))
	}
}

// leaderInterval is the shortest time between two runs of checkLeader.
const leaderInterval = 100 * time.Millisecond

// checkLeader sends a heartbeat to all agents when this server loses or regains its leader.
func (s *Server) checkLeader() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) == 0 || s.closed {
		s.leaderTimer = nil
		return
	}
	left := view.LeaderSilence - s.deps.LeaderAge()
	if led := left > 0; led != s.hadLeader {
		s.hadLeader = led
		for c := range s.conns {
			c.wakeBeat()
		}
	}
	s.leaderTimer.Reset(max(left, leaderInterval)) // the leader cannot count as lost any sooner
}

// admit opens a session unless the server is falling behind on its existing sessions.
func (s *Server) admit(ctx context.Context, r Request, wake func()) (view.Subscriber, error) {
	if n, waited := s.writers.backlog(); n >= busyAgents && waited >= busyWait {
		err := fault.Newf(fault.RateLimited,
			"this server is %v behind with the catalog updates of %d agents; the agent tries another server, or again later",
			waited.Round(time.Millisecond), n)
		return nil, &view.LaterError{Err: err, After: 2 * waited}
	}
	return s.deps.Subscribe(ctx, r, wake)
}

// sendAsk passes an encoded Ask to a subscriber.
func (s *Server) sendAsk(to view.Subscriber, data []byte) error {
	var a view.Ask
	if err := s.codec.Decode(data, &a); err != nil {
		return fault.Newf(fault.Invalid, "could not decode a catalog subscription of an agent: %w", err)
	}
	return to.Send(a)
}

func (c *conn) readHello() (h hello, err error) {
	if err := c.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return h, err
	}
	data, err := readFrame(c.in, maxAsk)
	if err != nil {
		return h, err
	}
	if err := c.server.codec.Decode(data, &h); err != nil {
		return h, fault.Newf(fault.Invalid, "could not decode the first message of an agent's connection for catalog updates: %w", err)
	}
	c.interval = min(max(h.Heartbeat, minHeartbeat), maxHeartbeat)
	return h, nil
}

// answerHello sends the answer that completes the handshake, and clears the deadline.
func (c *conn) answerHello(a answer) error {
	out, err := appendMessage(nil, c.server.codec, a)
	if err != nil {
		return err
	}
	if _, err := c.Write(out); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}
