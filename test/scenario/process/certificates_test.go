package process_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/stubs"
)

// gossipKey is the key of the pool, which only the server has.
const gossipKey = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="

// http2 is the beginning of an RPC connection: the protocol byte, the HTTP/2 preface
// and empty settings. A server that accepts the connection answers with its own
// settings.
const http2 = "\xc2PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// TestConnectionsWithoutCertificate checks that without a valid certificate no
// connection can read or change anything on any port, and that no agent can join
// without the gossip key. The log must have a line for each attempt, but at most four.
func TestConnectionsWithoutCertificate(t *testing.T) {
	dir, addr := t.TempDir(), harness.Loopback(t)
	ca, caPEM := lab.LongAuthority(t)
	foreign, _ := lab.LongAuthority(t)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(caPEM)
	caFile := harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
	lab.CertificateOf(t, filepath.Join(dir, "server"), ca, tlsx.Server, "dc1", -time.Hour, time.Hour, addr)
	p := lab.Spawn(t, harness.Binary(t), addr, dir, "-encrypt="+gossipKey, "-hcl="+fmt.Sprintf(`
tls { defaults { ca_file = %q cert_file = %q key_file = %q verify_incoming = true verify_outgoing = true } internal_rpc { verify_server_hostname = true } }
ports { https = 8501 http = 8500 }`, caFile, filepath.Join(dir, "server", "cert.pem"), filepath.Join(dir, "server", "key.pem")))
	harness.Await(t, "a leader", func() bool {
		_, err := p.Register("web")
		return err == nil
	})
	const hour = time.Hour
	own := lab.CertificateOf(t, filepath.Join(dir, "own"), ca, tlsx.Server, "dc1", -hour, hour)
	strangers := []struct {
		name string
		ip   string
		cert []tls.Certificate
		let  bool // the certificate is valid
	}{
		{"no certificate", "127.201.0.1", nil, false},
		{"another CA", "127.201.0.2", []tls.Certificate{lab.CertificateOf(t, filepath.Join(dir, "foreign"), foreign,
			tlsx.Server, "dc1", -hour, hour)}, false},
		{"expired", "127.201.0.3", []tls.Certificate{lab.CertificateOf(t, filepath.Join(dir, "expired"), ca, tlsx.Server,
			"dc1", -2*hour, -hour)}, false},
		{"not yet valid", "127.201.0.4", []tls.Certificate{lab.CertificateOf(t, filepath.Join(dir, "early"), ca,
			tlsx.Server, "dc1", hour, 2*hour)}, false},
		{"valid", "127.201.0.9", []tls.Certificate{own}, true},
	}
	for _, s := range strangers {
		// The test is about what the server verifies, so the client accepts any server
		// certificate.
		cfg := &tls.Config{RootCAs: roots, InsecureSkipVerify: true}
		if len(s.cert) > 0 { // sends the certificate even if the server does not accept its CA
			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &s.cert[0], nil }
		}
		client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
			TLSClientConfig: cfg, DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, at string) (net.Conn, error) { return fromIP(s.ip).Dial(ctx, at) },
		}}
		for _, method := range []string{http.MethodGet, http.MethodPut} {
			req, err := http.NewRequest(method, "https://"+addr+":8501/v1/kv/secret", strings.NewReader("stolen"))
			if err != nil {
				t.Fatal(err)
			}
			if r, err := client.Do(req); (err == nil) != s.let {
				t.Errorf("%s over HTTPS: %s: %v %v", s.name, method, r, err)
			} else if err == nil {
				_ = r.Body.Close()
			}
		}
		raw, err := fromIP(s.ip).Dial(t.Context(), addr+":8300")
		if err != nil {
			t.Fatal(err)
		}
		c := tls.Client(raw, cfg)
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, _ = io.WriteString(c, http2) // a refusal shows in the read that follows
		if n, err := c.Read(make([]byte, 1)); (n > 0) != s.let {
			t.Errorf("%s on 8300: read %d, %v", s.name, n, err)
		}
		_ = c.Close()
	}
	for ip, text := range map[string]string{"127.201.0.5": http2, "127.201.0.6": "\xc1\x01"} { // RPC and raft without TLS
		c, err := fromIP(ip).Dial(t.Context(), addr+":8300")
		if err != nil {
			t.Fatal(err)
		}
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, _ = io.WriteString(c, text)
		_ = c.(*net.TCPConn).CloseWrite()
		if b, err := io.ReadAll(c); len(b) > 1 { // one byte may give the reason of the refusal
			t.Errorf("without TLS on 8300: %q %v", b, err)
		}
		_ = c.Close()
	}
	// A certificate of the same CA for a client or for another datacenter does not
	// allow raft connections.
	self, err := p.Client.Agent().Self()
	if err != nil {
		t.Fatal(err)
	}
	id, _ := self["Config"]["NodeID"].(string)
	for ip, who := range map[string]struct {
		role tlsx.Role
		dc   string
	}{"127.201.0.9": {tlsx.Server, "dc1"}, "127.201.0.7": {tlsx.Server, "dc2"}, "127.201.0.8": {tlsx.Client, "dc1"}} {
		at := filepath.Join(dir, ip)
		lab.CertificateOf(t, at, ca, who.role, who.dc, -hour, hour)
		s, err := tlsx.New(tlsx.Config{Datacenter: "dc1", Domain: "consul", InternalRPC: tlsx.Part{
			CAFile: caFile, CertFile: filepath.Join(at, "cert.pem"), KeyFile: filepath.Join(at, "key.pem"), VerifyOutgoing: true,
		}})
		if err != nil {
			t.Fatal(err)
		}
		m, err := wire.New(wire.DefaultConfig(), stubs.Wire(wire.Deps{
			Network: fromIP(ip), TLS: s.InternalRPC, NodeID: "00000000-0000-4000-8000-000000000001",
		}))
		if err != nil {
			t.Fatal(err)
		}
		var refused *wire.RefusedError
		denied := who.role != tlsx.Server || who.dc != "dc1"
		if denied {
			if c, err := m.Raft().Dial(t.Context(), addr+":8300", id); !errors.As(err, &refused) || refused.Reason != wire.NotAServer {
				t.Errorf("raft with a certificate for %s of %s: %v %v", who.role, who.dc, c, err)
			}
		}
		checkMembershipCalls(t, m, addr+":8300", denied)
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
	// An agent without the gossip key cannot join, in either direction.
	keyless := harness.Loopback(t)
	a := lab.Launch(t, keyless, "", "-node=keyless", "-data-dir="+filepath.Join(dir, "keyless"))
	if err := a.Client.Agent().Join(addr, false); err == nil {
		t.Error("an agent without the gossip key joined")
	}
	members, err := p.Client.Agent().Members(false)
	if err != nil || len(members) != 1 {
		t.Errorf("members %v %v", members, err)
	}
	nodes, _, err := p.Client.Catalog().Nodes(&api.QueryOptions{Filter: `Node == "keyless"`})
	if err != nil || len(nodes) != 0 {
		t.Errorf("nodes %v %v", nodes, err)
	}
	pair, _, err := p.Client.KV().Get("secret", nil)
	if err != nil || pair == nil || pair.Flags != 0 || pair.CreateIndex != pair.ModifyIndex {
		t.Errorf("the key must have one write, of the valid certificate: %+v %v", pair, err)
	}
	for _, s := range []string{
		"from=127.201.0.5:", "from=127.201.0.6:", "from=127.201.0.7:", "from=127.201.0.8:", "remote state is not encrypted",
		"from 127.201.0.1:", "from 127.201.0.2:", "from 127.201.0.3:", "from 127.201.0.4:", // from the HTTPS listener
		"from=127.201.0.1:", "from=127.201.0.2:", "from=127.201.0.3:", "from=127.201.0.4:",
	} {
		n := 0
		harness.Await(t, "a line with "+s, func() bool {
			text, err := os.ReadFile(p.LogFile())
			if err != nil {
				t.Fatal(err)
			}
			n = 0
			for line := range bytes.Lines(text) {
				if bytes.Contains(line, []byte(s)) {
					n++
				}
			}
			return n > 0
		})
		if n > 4 {
			t.Errorf("%d lines about %s", n, s)
		}
	}
}

// checkMembershipCalls checks that the certificate of m is good for calls, and whether those that
// change the raft cluster without a token are denied.
func checkMembershipCalls(t *testing.T, m *wire.Mux, server string, denied bool) {
	t.Helper()
	c, err := remote.NewConn(remote.ConnConfig{Addr: server, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		return m.DialCallsIn(ctx, "dc1", addr)
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := rpc.Call(t.Context(), c, rpc.RaftStats, &rpc.RaftStatsRequest{}); err != nil {
		t.Errorf("Raft.Stats: %v", err)
	}
	if _, err := rpc.Call(t.Context(), c, rpc.RaftLeave, &rpc.RaftPeerRequest{ID: "other"}); errors.Is(err, fault.Denied) != denied {
		t.Errorf("Raft.Leave: %v, want denied = %t", err, denied)
	}
	if _, err := rpc.Call(t.Context(), c, rpc.PoolPing, &rpc.PingRequest{}); errors.Is(err, fault.Denied) != denied {
		t.Errorf("calling %s = %v, want denied: %t", rpc.PoolPing.Name, err, denied)
	}
	if _, err := rpc.Call(t.Context(), c, rpc.PoolConnected, &rpc.ConnectedRequest{}); errors.Is(err, fault.Denied) != denied {
		t.Errorf("calling %s = %v, want denied: %t", rpc.PoolConnected.Name, err, denied)
	}
	if _, err := rpc.Call(t.Context(), c, rpc.RaftDemote, &rpc.RaftDemoteRequest{}); errors.Is(err, fault.Denied) != denied {
		t.Errorf("Raft.Demote: %v, want denied = %t", err, denied)
	}
}

// fromIP is a network that dials from one address, so that the test can find the
// connection in the log.
type fromIP string

func (f fromIP) Listen(context.Context, string) (net.Listener, error) {
	return nil, errors.ErrUnsupported
}

func (f fromIP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(string(f))}}
	return d.DialContext(ctx, "tcp", addr)
}
