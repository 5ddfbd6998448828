package proxy

import (
	"crypto/tls"
	"io"
	"net"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// upstreamTo adds a sidecar of web whose upstream is a named port of db, and makes it the fixture's upstream.
func (f *fixture) upstreamTo(named string) {
	f.upstream = f.set("web", func(s *catalog.Service, port int) {
		s.Proxy.Upstreams = []any{map[string]any{
			"DestinationName": "db", "DestinationPort": named, "LocalBindPort": port, "Config": map[string]any{"connect_timeout_ms": patient},
		}}
	})
}

func (f *fixture) greeting() string { return string(must(io.ReadAll(f.dial(f.upstream)))) }

func says(text string) func(*net.TCPConn) {
	return func(c *net.TCPConn) { _, _ = c.Write([]byte(text)) }
}

func TestDestinationPort(t *testing.T) {
	f := newFixture(t, Config{})
	f.db(says("another instance"))
	f.db(says("sql"))
	ports := catalog.ServicePorts{{Name: "sql", Port: 1, Default: true}, {Name: "admin", Port: f.program(says("admin"))}}
	f.Set(f.instances[1].Service, definition.Sidecar{Ports: ports}, func() string { return "" })
	for _, named := range []string{"admin", "sql"} {
		f.upstreamTo(named)
		for range 3 { // each instance is tried first, and a session is resumed
			if got := f.greeting(); got != named {
				t.Errorf("the port %s leads to %q", named, got)
			}
		}
	}
	f.upstreamTo("none")
	f.refused("check its ports, and the caller's destination_port")
	f.logged("has no port named")

	f.write(`{"Kind": "service-intentions", "Name": "db", "Sources": [{"Name": "web", "Action": "deny"}]}`)
	f.upstreamTo("admin")
	f.refused("rejects the caller")
}

// peer adds an instance of db that does TLS itself and knows no protocol names. It reports the outcome of each handshake.
func (f *fixture) peer(version uint16, describe func(port int) *catalog.Service) <-chan error {
	handshakes := make(chan error, 100)
	config := &tls.Config{Certificates: []tls.Certificate{*f.leaves["db"]}, ClientAuth: tls.RequireAnyClientCert, MaxVersion: version}
	svc := describe(f.program(func(c *net.TCPConn) {
		s := tls.Server(c, config)
		handshakes <- s.Handshake()
		_, _ = s.Write([]byte("peer"))
		_ = s.Close()
	}))
	f.change(func() {
		f.instances = []*catalog.Instance{{Node: &catalog.Node{Name: "n", Address: "127.0.0.1"}, Service: svc}}
	})
	return handshakes
}

// A sidecar of release 0.2.0 dials its default port as soon as a handshake succeeds.
func TestOlderSidecarIsRefused(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		f := newFixture(t, Config{})
		handshakes := f.peer(version, func(port int) *catalog.Service { return &catalog.Service{Kind: definition.KindProxy, Port: port} })
		f.upstreamTo("admin")
		f.refused("upgrade it")
		if <-handshakes == nil {
			t.Errorf("the handshake of version %x has succeeded", version)
		}
	}
}

func TestDestinationPortOfNativeInstance(t *testing.T) {
	f := newFixture(t, Config{})
	f.peer(tls.VersionTLS13, func(port int) *catalog.Service {
		return &catalog.Service{Port: 1, Ports: catalog.ServicePorts{{Name: "sql", Port: 1, Default: true}, {Name: "admin", Port: port}}}
	})
	f.upstreamTo("admin")
	if got := f.greeting(); got != "peer" {
		t.Errorf("got %q", got)
	}
	f.upstreamTo("none")
	f.refused("has no port named")
}
