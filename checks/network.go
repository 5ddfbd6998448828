package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"

	"consul.internal/model/definition"
)

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// network holds the dialer and TLS settings that all network probes use to reach their targets.
type network struct {
	dial DialFunc
	tls  TLSFunc
}

// connect opens a TCP connection, with TLS if useTLS is set.
func (n network) connect(ctx context.Context, d *definition.Check, addr string, useTLS bool, protos ...string) (net.Conn, error) {
	conn, err := n.dial(ctx, "tcp", addr)
	if err != nil || !useTLS {
		return conn, err
	}
	cfg := n.tlsConfig(d)
	host, _, _ := net.SplitHostPort(addr) // cannot fail after a successful dial
	cfg.NextProtos, cfg.ServerName = protos, cmp.Or(cfg.ServerName, host)
	secure := tls.Client(conn, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // report the handshake error instead
		return nil, err
	}
	return secure, nil
}

// tlsConfig returns the agent's TLS settings with the check's overrides applied.
func (n network) tlsConfig(d *definition.Check) *tls.Config {
	c := n.tls()
	if d.Untrusted {
		c.Certificates, c.GetClientCertificate, c.ServerName = nil, nil, ""
	}
	c.ServerName = cmp.Or(d.TLSServerName, c.ServerName)
	c.InsecureSkipVerify, c.MinVersion = d.TLSSkipVerify, tls.VersionTLS12
	return c
}
