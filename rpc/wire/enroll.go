package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"consul.internal/internal/tlsx"
	"consul.internal/rpc/keyed"
)

// errEnrolled signals that a connection's certificate request was served and it should be closed.
var errEnrolled = errors.New("the connection was closed as planned, after its request for a certificate was answered")

// enroll serves a connection that has no client certificate. It always returns an error, so that
// the connection stays subject to the handshake limits and never reaches a listener.
func (m *Mux) enroll(ctx context.Context, c net.Conn) error {
	if err := keyed.ConnOf(c).Admit(ctx, keyed.Calls); err != nil {
		return err
	}
	if err := m.deps.Enroll(ctx, c); err != nil {
		return err
	}
	return errEnrolled
}

// DialEnroll opens a connection for package enroll. It always uses TLS.
func (m *Mux) DialEnroll(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.HandshakeTimeout)
	defer cancel()
	raw, err := m.connect(ctx, "", addr, true)
	if err != nil {
		return nil, err
	}
	cfg := m.deps.TLS.Client(m.deps.TLS.ServerName(""))
	cfg.NextProtos = []string{tlsx.EnrollProtocol}
	c := tls.Client(raw, cfg)
	if err = c.HandshakeContext(ctx); err != nil {
		err = fmt.Errorf("the TLS handshake for this agent's certificate request failed: %w", err)
	} else if c.ConnectionState().NegotiatedProtocol != tlsx.EnrollProtocol {
		err = errors.New("the server gives agents no certificates: set auto_encrypt.allow_tls on all servers")
	}
	if err != nil {
		_ = raw.Close() // the handshake error is the one to report
		return nil, err
	}
	return c, nil
}
