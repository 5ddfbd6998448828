package wire

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
)

// linkedConn is a connection that has come over a link, or was forwarded by another server.
type linkedConn struct {
	net.Conn
	forwarded bool
}

// IsForwarded reports whether an accepted connection came from ServeForwarded.
func IsForwarded(c net.Conn) bool {
	l, ok := c.(linkedConn)
	return ok && l.forwarded
}

// Unwrap returns the stream.
func (c linkedConn) Unwrap() net.Conn { return c.Conn }

var errLinked = fault.Newf(fault.Denied, "the connection comes from another datacenter")

// serveLink hands a connection that has negotiated tlsx.LinkProtocol to Deps.Link.
func (m *Mux) serveLink(c *tlsx.Conn, t *tls.Conn) {
	admit := func(peer tlsx.Peer) error {
		if err := c.Admit(peer); err != nil {
			return err
		}
		connlimit.ConnOf(t).Busy()
		return t.SetDeadline(time.Time{})
	}
	accepted := m.deps.Link != nil && m.deps.Link(t, admit)
	m.untrack(c)
	if accepted {
		m.stats.handed.Add(1)
		return
	}
	m.stats.refused.Add(1)
	_ = t.Close() // the refusal was sent
}

// ServeLinked detects the protocol of a link's stream, and hands the stream to the matching listener. The stream comes from another
// datacenter, so it never carries raft and never passes RequireServer.
func (m *Mux) ServeLinked(c net.Conn) { m.serveRemote(c, true) }

// ServeForwarded is like ServeLinked, for a connection that package wan/paths has forwarded to this server. It allows only RPC
// calls and subscriptions, because the sender may be unauthenticated and must not be trusted like the peer of a link.
func (m *Mux) ServeForwarded(c net.Conn) { m.serveRemote(c, false) }

func (m *Mux) serveRemote(c net.Conn, link bool) {
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.HandshakeTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	to, err := m.remoteListener(c, link)
	if stop() && err == nil && to.deliver(ctx, linkedConn{c, !link}) {
		return
	}
	_ = c.Close() // the peer reports it
	if fault.Of(err) == fault.Invalid {
		m.log.Warn("Connection refused", zap.Stringer("from", c.RemoteAddr()), zap.Error(err))
	}
}

func (m *Mux) remoteListener(c net.Conn, link bool) (*listener, error) {
	first, err := readByte(c)
	if err == nil && first == firstHandshake {
		first, err = m.acceptHandshake(c, false)
	}
	if err != nil {
		return nil, err
	}
	if to := m.listenerFor(first); to != nil && (link || to != m.paths) {
		return to, nil
	}
	return nil, fault.Newf(fault.Invalid, "a connection from another datacenter began with 0x%02x, which is not allowed there", first)
}

// listenerFor returns the listener of a protocol other than raft, or nil.
func (m *Mux) listenerFor(first byte) *listener {
	switch first {
	case firstCalls:
		return m.calls
	case firstNames:
		return m.names
	case FirstPaths:
		return m.paths
	}
	return nil
}

// Paths is like Calls, but returns the listener for the connections of package wan/paths.
func (m *Mux) Paths() net.Listener { return m.paths }

// DialPaths opens a connection for package wan/paths to a server's port. It does not use Deps.Route.
func (m *Mux) DialPaths(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	return m.dialPort(ctx, datacenter, addr, func(c net.Conn) error {
		_, err := c.Write([]byte{FirstPaths})
		return err
	})
}

// DialTCP opens a plain connection.
func (m *Mux) DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return m.deps.Network.Dial(ctx, addr)
}

// CheckSender verifies that the peer of an accepted connection is a server of the given datacenter. Without verify_incoming, every
// peer passes. linked reports that the connection came from ServeLinked or ServeForwarded; such a connection is not checked here.
func (m *Mux) CheckSender(c net.Conn, datacenter string) (linked bool, err error) {
	if t, ok := c.(*tls.Conn); ok && m.deps.TLS.VerifyIncoming() {
		return false, m.deps.TLS.RequireLink(t.ConnectionState(), datacenter, true)
	}
	_, linked = c.(linkedConn)
	return linked, nil
}

// dialRouted gets a connection from Deps.Route, and calls sendHandshake on it. It returns nil, nil if there is no route. A routed
// connection needs no additional TLS.
func (m *Mux) dialRouted(ctx context.Context, datacenter, addr string, sendHandshake func(net.Conn) error) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.HandshakeTimeout)
	defer cancel()
	c, err := m.deps.Route(ctx, datacenter, addr)
	if c == nil || err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	if err = sendHandshake(c); !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = c.Close() // the first error is the one to report
		return nil, err
	}
	return c, nil
}
