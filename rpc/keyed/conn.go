package keyed

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// A connection that is no longer allowed ends after a random time between these two. The first lets calls in progress return, such as
// the one that has removed the key. The spread keeps all agents from dialing at once.
const minGrace, maxGrace = 3 * time.Second, 10 * time.Second

// Conn is the lowest layer of a connection to the server port. It is encrypted once a key is proved. A connection without a Guard has a
// nil Conn, which allows every use.
//
// Close sends no TLS alert, which could wait for a stalled peer. All protocols of the server port mark their own ends.
type Conn struct {
	net.Conn
	guard  *Guard
	grace  time.Duration
	stream io.ReadWriter // Conn, or TLS on top of it
	key    *pair         // nil if none was proved
	to     Place         // zero for an incoming connection

	// These fields are guarded by guard.mu.
	use    Use
	ending *time.Timer // nil while the rules allow the connection
	closed bool
}

// Track wraps a new connection. The caller must then call Dialed, or Admit.
func (g *Guard) Track(raw net.Conn) net.Conn {
	if g == nil {
		return raw
	}
	return &Conn{Conn: raw, guard: g, stream: raw, grace: minGrace + rand.N(maxGrace-minGrace)}
}

// ConnOf returns the Conn below c. It returns nil without a Guard, and for a connection that has come over a link or through a hub.
func ConnOf(c net.Conn) *Conn {
	for {
		switch layer := c.(type) {
		case *Conn:
			return layer
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		default:
			return nil
		}
	}
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

func (c *Conn) Read(p []byte) (int, error)  { return c.stream.Read(p) }
func (c *Conn) Write(p []byte) (int, error) { return c.stream.Write(p) }

func (c *Conn) Close() error {
	c.guard.mu.Lock()
	c.closed = true
	delete(c.guard.conns, c)
	if c.ending != nil {
		c.ending.Stop()
	}
	c.guard.mu.Unlock()
	return c.Conn.Close()
}

// Dialed begins an outgoing connection by the result of Guard.Method.
func (c *Conn) Dialed(ctx context.Context, to Place, m Method) error {
	if c == nil {
		return nil
	}
	if c.to = to; m != NoProof {
		stream, key, err := prove(ctx, c.Conn, c.guard.rules.Load().ringFor(to))
		if err != nil {
			return err
		}
		c.stream, c.key = stream, key
	}
	if m == ProofIfKnown {
		c.guard.noteProof(to)
	}
	return c.register(Calls)
}

// Accept runs the handshake of an incoming connection that has begun with FirstByte.
func (c *Conn) Accept(ctx context.Context) error {
	if c == nil {
		return fault.Newf(fault.Denied, "the agent proves a gossip key, but this server has none in encrypt: set that key on both, or on neither")
	}
	r, err := c.guard.await(ctx)
	if err != nil {
		return err
	}
	stream, key, err := check(ctx, c.Conn, r.lan, r.wan)
	if err == nil {
		c.stream, c.key = stream, key
	}
	return err
}

// Admit returns an error unless an incoming connection may be used so. Otherwise the connection ends when that changes.
func (c *Conn) Admit(ctx context.Context, use Use) error {
	if c == nil {
		return nil
	}
	if !c.guard.rules.Load().Certificates {
		if _, err := c.guard.await(ctx); err != nil {
			return err
		}
	}
	return c.register(use)
}

// RequireServer returns an error unless an admitted connection could also carry raft.
func (c *Conn) RequireServer() error {
	if c == nil {
		return nil
	}
	return c.guard.rules.Load().permitIncoming(c.key, Raft)
}

func (c *Conn) register(use Use) error {
	g := c.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	c.use = use
	err := c.permit(g.rules.Load())
	if err == nil && !c.closed {
		g.conns[c] = struct{}{}
	}
	return err
}

func (c *Conn) isDialed() bool { return c.to != Place{} }

// permit applies rules to the connection. The caller holds guard.mu.
func (c *Conn) permit(r *rules) error {
	if c.isDialed() {
		return r.permitDialed(c.key, c.to)
	}
	return r.permitIncoming(c.key, c.use)
}

// review starts the grace period if the rules have come to forbid the connection. It reports whether this agent should stop making
// calls over it. The caller holds guard.mu.
func (c *Conn) review(before, now *rules) (isOutdated bool) {
	if c.ending == nil && c.permit(now) != nil {
		c.ending = time.AfterFunc(c.grace, c.end)
		return c.isDialed()
	}
	if !c.isDialed() || c.key == nil {
		return false
	}
	was, is := before.ringFor(c.to), now.ringFor(c.to)
	return len(is) > 0 && len(was) > 0 && is[0].name != was[0].name && is[0].name != c.key.name
}

// end closes the connection, unless the rules allow it again.
func (c *Conn) end() {
	g := c.guard
	g.mu.Lock()
	err := c.permit(g.rules.Load())
	c.ending = nil
	g.mu.Unlock()
	if err != nil {
		g.deps.Logger.Debug("Closed a connection of the server port", zap.Stringer("peer", c.RemoteAddr()), zap.Error(err))
		_ = c.Close() // the next read or write fails
	}
}
