package wire_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/rpc/wire"
)

// TestTLSMatrix connects with every kind of certificate and version of TLS to a server that
// verifies, for raft and for calls.
func TestTLSMatrix(t *testing.T) {
	p := pki{t, t.TempDir()}
	ca, caFile := p.authority("ca")
	wrong, _ := p.authority("wrong")
	right := p.cert(ca, "right", tlsx.Server, "dc1", -time.Hour, time.Hour)
	cells := []struct {
		name        string
		part        tlsx.Part
		calls, raft bool
	}{
		{"no certificate", tlsx.Part{}, false, false},
		{"wrong authority", p.cert(wrong, "wrong-ca", tlsx.Server, "dc1", -time.Hour, time.Hour), false, false},
		{"expired", p.cert(ca, "expired", tlsx.Server, "dc1", -2*time.Hour, -time.Hour), false, false},
		{"not yet valid", p.cert(ca, "early", tlsx.Server, "dc1", time.Hour, 2*time.Hour), false, false},
		{"a client's", p.cert(ca, "client", tlsx.Client, "dc1", -time.Hour, time.Hour), true, false},
		{"other datacenter", p.cert(ca, "dc2", tlsx.Server, "dc2", -time.Hour, time.Hour), true, false},
		{"right", right, true, true},
	}
	for _, lowest := range []string{"", "TLSv1_0"} {
		own := right
		own.CAFile, own.VerifyIncoming, own.MinVersion = caFile, true, lowest
		server := open(t, wire.DefaultConfig(), wire.Deps{TLS: p.door(own), ClusterID: cluster(clusterA), NodeID: "one"})
		echo(t, server.Raft())
		echo(t, server.Calls())
		for version, v := range map[string]uint16{"TLSv1_0": tls.VersionTLS10,
			"TLSv1_1": tls.VersionTLS11, "TLSv1_2": tls.VersionTLS12, "TLSv1_3": tls.VersionTLS13} {
			spoken := lowest != "" || v >= tls.VersionTLS12
			for _, tt := range cells {
				t.Run(fmt.Sprintf("lowest %q/%s/%s", lowest, version, tt.name), func(t *testing.T) {
					door := p.door(with(tt.part, caFile))
					if got := handshakeAs(t, door, v, server.Addr().String(), raftHello("one")); got != (spoken && tt.raft) {
						t.Errorf("raft let in: %v", got)
					}
					if got := handshakeAs(t, door, v, server.Addr().String(), "\xc2"); got != (spoken && tt.calls) {
						t.Errorf("calls let in: %v", got)
					}
				})
			}
		}
	}
}

func with(p tlsx.Part, caFile string) tlsx.Part {
	p.CAFile, p.VerifyServerHostname = caFile, true
	return p
}

// raftHello returns the encoded beginning of a raft stream to a node.
func raftHello(to string) string {
	return "\xc1\x01\x00" + string(rune(3+len(to))) + "\x00\x00" + string(rune(len(to))) + to
}

// handshakeAs connects with one version of TLS, and reports whether the server accepts it.
func handshakeAs(t *testing.T, d *tlsx.Protocol, version uint16, addr, first string) bool {
	t.Helper()
	cfg := d.Client(d.ServerName(""))
	cfg.MinVersion, cfg.MaxVersion = version, version
	c, err := tls.Dial("tcp", addr, cfg)
	if err != nil {
		return false
	}
	defer c.Close()
	if _, err := io.WriteString(c, first); err != nil {
		return false
	}
	if strings.HasPrefix(first, "\xc1") {
		var a [2]byte
		if _, err := io.ReadFull(c, a[:]); err != nil || a != [2]byte{} {
			return false
		}
	}
	return speak(c) == nil
}

func TestDialsWithTLS(t *testing.T) {
	p := pki{t, t.TempDir()}
	ca, caFile := p.authority("ca")
	own := with(p.cert(ca, "server", tlsx.Server, "dc1", -time.Hour, time.Hour), caFile)
	own.VerifyIncoming = true
	server := open(t, wire.DefaultConfig(), wire.Deps{TLS: p.door(own), NodeID: "one"})
	echo(t, server.Raft())
	echo(t, server.Calls())
	addr := server.Addr().String()
	client := with(p.cert(ca, "client", tlsx.Client, "dc1", -time.Hour, time.Hour), caFile)
	for _, tt := range []struct {
		name  string
		door  *tlsx.Protocol
		raft  string // a part of the error; "" = none
		calls bool
	}{
		{"server", p.door(own), "", true},
		{"client", p.door(client), "server.dc1.consul", true},
		{"plain", nil, "accepts only TLS", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := dialer(t, wire.Deps{TLS: tt.door, NodeID: "me"})
			c, err := m.Raft().Dial(testContext(t), addr, "one")
			if tt.raft != "" {
				if _, ok := errors.AsType[*wire.RefusedError](err); !ok || !strings.Contains(err.Error(), tt.raft) {
					t.Errorf("raft: %v", err)
				}
			} else if err != nil || speak(c) != nil || c.Close() != nil {
				t.Errorf("raft: %v", err)
			}
			c, err = m.DialCallsIn(testContext(t), "", addr)
			if err != nil {
				t.Fatal(err)
			}
			if err := speak(c); (err == nil) != tt.calls {
				t.Errorf("calls: %v", err)
			}
			_ = c.Close()
		})
	}
	m := dialer(t, wire.Deps{TLS: p.door(own), NodeID: "me"})
	if _, err := m.DialCallsIn(testContext(t), "dc2", addr); err == nil || !strings.Contains(err.Error(), "server.dc2.consul") {
		t.Errorf("a server of the wrong datacenter: %v", err)
	}
}

func TestTLSThatIsNotThere(t *testing.T) {
	p := pki{t, t.TempDir()}
	_, caFile := p.authority("ca")
	server := open(t, wire.DefaultConfig(), wire.Deps{NodeID: "one"})
	m := dialer(t, wire.Deps{TLS: p.door(tlsx.Part{CAFile: caFile, VerifyOutgoing: true}), NodeID: "me"})
	if _, err := m.DialCallsIn(testContext(t), "", server.Addr().String()); err == nil || !strings.Contains(err.Error(), "TLS handshake") {
		t.Errorf("error %v", err)
	}
}

// TestReloadKeepsStreams checks that new certificates only affect new connections,
// until CloseRefused is called.
func TestReloadKeepsStreams(t *testing.T) {
	p := pki{t, t.TempDir()}
	ca, caFile := p.authority("ca")
	next, nextFile := p.authority("next")
	cfg := func(a *tlsx.Authority, name, file string) tlsx.Config {
		part := with(p.cert(a, name, tlsx.Server, "dc1", -time.Hour, time.Hour), file)
		part.VerifyIncoming = true
		return tlsx.Config{Datacenter: "dc1", Domain: "consul", InternalRPC: part}
	}
	s, err := tlsx.New(cfg(ca, "a", caFile))
	if err != nil {
		t.Fatal(err)
	}
	server := open(t, wire.DefaultConfig(), wire.Deps{TLS: s.InternalRPC, NodeID: "one"})
	echo(t, server.Raft())
	dial := func() net.Conn {
		c, err := server.Raft().Dial(testContext(t), server.Addr().String(), "one")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	before := dial()
	if err := speak(before); err != nil { // the server has admitted it
		t.Fatal(err)
	}
	if err := s.Reload(cfg(next, "b", nextFile)); err != nil {
		t.Fatal(err)
	}
	after := dial()
	if err := errors.Join(speak(before), speak(after)); err != nil {
		t.Error(err)
	}
	if got := after.(*tls.Conn).ConnectionState().PeerCertificates[0].Issuer.CommonName; got != "next" {
		t.Errorf("a new connection has the certificate of %q", got)
	}
}

// TestReloadClosesRefused checks that after a reload of either end, exactly those connections go
// on that could be opened again.
func TestReloadClosesRefused(t *testing.T) {
	p := pki{t, t.TempDir()}
	ca, caFile := p.authority("ca")
	_, otherFile := p.authority("other")
	plain := p.cert(ca, "server", tlsx.Server, "dc1", -time.Hour, time.Hour)
	unnamed := p.cert(ca, "client", tlsx.Client, "dc1", -time.Hour, time.Hour)
	plain.CAFile, unnamed.CAFile = caFile, caFile
	secure := plain
	secure.VerifyOutgoing = true
	const all = "calls names raft"
	for _, tt := range []struct {
		name           string
		server, client tlsx.Part
		change         func(server, client *tlsx.Part)
		kept           string
	}{
		{"verify_incoming, plain", plain, plain, func(s, _ *tlsx.Part) { s.VerifyIncoming = true }, ""},
		{"verify_incoming, TLS", plain, secure, func(s, _ *tlsx.Part) { s.VerifyIncoming = true }, all},
		{"verify_incoming of the dialer", plain, plain, func(_, c *tlsx.Part) { c.VerifyIncoming = true }, all},
		{"verify_outgoing", tlsx.Part{}, plain, func(_, c *tlsx.Part) { c.VerifyOutgoing = true }, ""},
		{"verify_outgoing of the listener", plain, plain, func(s, _ *tlsx.Part) { s.VerifyOutgoing = true }, all},
		{"verify_outgoing off", plain, secure, func(_, c *tlsx.Part) { *c = tlsx.Part{} }, all},
		{"right name", plain, secure, func(_, c *tlsx.Part) { c.VerifyServerHostname = true }, all},
		{"wrong name", unnamed, secure, func(_, c *tlsx.Part) { c.VerifyServerHostname = true }, ""},
		{"CA added", plain, secure, func(s, c *tlsx.Part) { s.CAPath, c.CAPath = p.dir, p.dir }, all},
		{"CA removed at the dialer", plain, secure, func(_, c *tlsx.Part) { c.CAFile = otherFile }, ""},
		{"CA removed", plain, secure, func(s, _ *tlsx.Part) { s.CAFile = otherFile }, "calls names"},
		{"CA removed, verify_incoming", plain, secure, func(s, _ *tlsx.Part) { s.CAFile, s.VerifyIncoming = otherFile, true }, ""},
		{"certificate removed", plain, secure, func(s, _ *tlsx.Part) { s.CertFile, s.KeyFile = "", "" }, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := func(part tlsx.Part) tlsx.Config {
				return tlsx.Config{Datacenter: "dc1", Domain: "consul", InternalRPC: part}
			}
			s, serr := tlsx.New(cfg(tt.server))
			c, cerr := tlsx.New(cfg(tt.client))
			if err := errors.Join(serr, cerr); err != nil {
				t.Fatal(err)
			}
			server := open(t, wire.DefaultConfig(), wire.Deps{TLS: s.InternalRPC, NodeID: "one"})
			echo(t, server.Calls())
			echo(t, server.Names())
			echo(t, server.Raft())
			m, addr := dialer(t, wire.Deps{TLS: c.InternalRPC}), server.Addr().String()
			dial := func() (conns [3]net.Conn) { // nil if refused
				conns[0], _ = m.DialCallsIn(testContext(t), "", addr)
				conns[1], _ = m.DialNamesIn(testContext(t), "", addr)
				conns[2], _ = m.Raft().Dial(testContext(t), addr, "one")
				return conns
			}
			expect := func(what string, conns [3]net.Conn, want string) {
				var working []string
				for i, c := range conns {
					if c == nil {
						continue
					}
					t.Cleanup(func() { _ = c.Close() })
					if speak(c) == nil {
						working = append(working, strings.Fields(all)[i])
					}
				}
				if got := strings.Join(working, " "); got != want {
					t.Errorf("%s: %q work, want %q", what, got, want)
				}
			}
			old := dial()
			expect("before the reload", old, all)
			tt.change(&tt.server, &tt.client)
			if err := errors.Join(s.Reload(cfg(tt.server)), c.Reload(cfg(tt.client))); err != nil {
				t.Fatal(err)
			}
			s.CloseRefused()
			c.CloseRefused()
			expect("old connections", old, tt.kept)
			expect("new connections", dial(), tt.kept)
		})
	}
}
