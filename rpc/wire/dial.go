package wire

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
)

// DialCallsIn opens an RPC connection to a server in the given datacenter; "" means the local one.
func (m *Mux) DialCallsIn(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	return m.dialFor(ctx, datacenter, addr, firstCalls)
}

// DialNamesIn opens a catalog subscription connection to a server in the given datacenter.
func (m *Mux) DialNamesIn(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	return m.dialFor(ctx, datacenter, addr, firstNames)
}

func (m *Mux) dialFor(ctx context.Context, datacenter, addr string, first byte) (net.Conn, error) {
	try := m.attempt(datacenter, addr)
	c, err := m.dial(ctx, try, func(c net.Conn) error {
		_, err := c.Write([]byte{first})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("could not connect to server %s: %w", addr, err)
	}
	return try.watch(c), nil
}

// dial is like dialPort, but prefers a connection from Deps.Route. It records a failure at the address itself.
func (m *Mux) dial(ctx context.Context, try *attempt, sendHandshake func(net.Conn) error) (net.Conn, error) {
	if try.datacenter != "" && m.deps.Route != nil {
		if c, err := m.dialRouted(ctx, try.datacenter, try.addr, sendHandshake); c != nil || err != nil {
			try.routed = true
			return c, fault.With(fault.Unavailable, err)
		}
	}
	c, err := m.dialPort(ctx, try.datacenter, try.addr, sendHandshake)
	if err != nil {
		try.end(err)
	}
	return c, err
}

// dialPort connects, performs the TLS handshake if configured, and calls sendHandshake to send the first bytes, all within the
// handshake timeout.
func (m *Mux) dialPort(ctx context.Context, datacenter, addr string, sendHandshake func(net.Conn) error) (net.Conn, error) {
	if m.ctx.Err() != nil {
		return nil, errClosed
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.HandshakeTimeout)
	defer cancel()
	stop := context.AfterFunc(m.ctx, cancel)
	defer stop()
	raw, err := m.connect(ctx, datacenter, addr, m.deps.TLS.Outgoing())
	if err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	c := m.deps.TLS.Track(raw)
	out, err := m.secure(ctx, c, datacenter, sendHandshake)
	if err != nil {
		_ = c.Close() // the handshake error is the one to report
		return nil, err
	}
	return out, nil
}

func (m *Mux) secure(ctx context.Context, c *tlsx.Conn, datacenter string, sendHandshake func(net.Conn) error) (net.Conn, error) {
	// Interrupt blocked reads and writes when ctx is done.
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	out, peer := net.Conn(c), tlsx.Peer{Dialed: m.deps.TLS.ServerName(datacenter)}
	if d := m.deps.TLS; d.Outgoing() {
		t := tls.Client(c, d.Client(peer.Dialed))
		if err := t.HandshakeContext(ctx); err != nil {
			return nil, fault.Newf(fault.Unavailable,
				"the TLS handshake with the server failed (compare tls.internal_rpc of both agents): %w", handshakeError(err))
		}
		out, peer.TLS = t, new(t.ConnectionState())
	}
	if err := c.Admit(peer); err != nil {
		return nil, fault.Newf(fault.Unavailable,
			"this agent has reloaded its TLS settings, which refuse the new connection to the server; try again: %v", err)
	}
	if err := sendHandshake(out); err != nil {
		if cause := ctx.Err(); cause != nil {
			err = fmt.Errorf("%w (%w)", cause, err)
		}
		return nil, fault.With(fault.Unavailable, err)
	}
	if !stop() {
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
	return out, nil
}
