package checks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// tcpProbe returns a probe that passes if it can connect, using TLS if configured.
func tcpProbe(d *definition.Check, own TLSFunc) probe {
	return func(ctx context.Context) (catalog.Status, string) {
		conn, err := dial(ctx, d, own, d.TCP, d.TCPUseTLS)
		if err != nil {
			return catalog.Critical, err.Error()
		}
		if err := conn.Close(); err != nil {
			return catalog.Critical, err.Error()
		}
		return catalog.Passing, fmt.Sprintf("TCP connect %s: Success", d.TCP)
	}
}

func dial(ctx context.Context, d *definition.Check, own TLSFunc, addr string, useTLS bool, protos ...string) (net.Conn, error) {
	if !useTLS {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	cfg := tlsConfig(d, own)
	cfg.NextProtos = protos
	return dialTLS(ctx, cfg, addr)
}

func dialTLS(ctx context.Context, cfg *tls.Config, addr string) (net.Conn, error) {
	return (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", addr)
}

// udpProbe returns a probe that sends one datagram and reports critical if the port is closed. The
// probe passes even without a response, because most services ignore unknown datagrams.
func udpProbe(d *definition.Check) probe {
	return func(ctx context.Context) (catalog.Status, string) {
		conn, err := new(net.Dialer).DialContext(ctx, "udp", d.UDP)
		if err != nil {
			return catalog.Critical, err.Error()
		}
		defer conn.Close() //nolint:errcheck // a datagram socket has nothing to flush
		// Interrupt the read when ctx is done.
		stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(aLongTimeAgo) })
		defer stop()
		if _, err := conn.Write([]byte("health")); err != nil {
			return catalog.Critical, err.Error()
		}
		if _, err := conn.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return catalog.Critical, err.Error()
		}
		return catalog.Passing, fmt.Sprintf("UDP connect %s: Success", d.UDP)
	}
}
