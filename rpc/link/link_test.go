package link

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/net/http/httpproxy"

	"consul.internal/gossip"
	"consul.internal/internal/tlsx"
	"consul.internal/model/condition"
	"consul.internal/rpc/wire"
	"consul.internal/test/memnet"
	"consul.internal/test/stubs"
)

// lab is a network of servers in fake time.
type lab struct {
	t     *testing.T
	net   *memnet.Net
	ca    tlsx.Pair
	wg    sync.WaitGroup
	close []func() error

	mu    sync.Mutex
	names map[string]string // IP address by host name
}

func withLab(t *testing.T, test func(l *lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, net: memnet.New(1), ca: newCA(), names: map[string]string{}}
		l.net.SetDefault(memnet.Rule{Delay: 10 * time.Millisecond})
		defer func() {
			for _, c := range l.close {
				_ = c()
			}
			l.net.Close()
			l.wg.Wait()
		}()
		test(l)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newCA() tlsx.Pair {
	return must(tlsx.MintAuthority(tlsx.AuthorityRequest{Domain: "consul", NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour)}))
}

// spec describes a server. Its zero values are those of a correct one.
type spec struct {
	ip, dc, id string
	hubs       []string
	certifies  string    // the datacenter in its certificate
	role       tlsx.Role // of its certificate
	ca         tlsx.Pair
	proxy      string
	noProxy    string
	branch     string                  // the datacenter that it takes for a branch
	wrap       func(net.Conn) net.Conn // for the connections that it dials
	revoked    func(Server) bool
}

type server struct {
	*Links
	mux  *wire.Mux
	logs *observer.ObservedLogs
}

func (l *lab) settings(s spec) *tlsx.Protocol {
	if s.ca.Cert == nil {
		s.ca = l.ca
	}
	r := tlsx.Request{Role: tlsx.Server, Datacenter: s.dc, Domain: "consul", NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	if s.certifies != "" {
		r.Datacenter = s.certifies
	}
	if s.role != "" {
		r.Role = s.role
	}
	pair, dir := must(must(tlsx.ReadAuthority(s.ca)).Mint(r)), l.t.TempDir()
	file := func(name string, data []byte) string {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			l.t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	part := tlsx.Part{CAFile: file("ca", s.ca.Cert), CertFile: file("cert", pair.Cert), KeyFile: file("key", pair.Key)}
	return must(tlsx.New(tlsx.Config{Datacenter: s.dc, Domain: "consul", Server: true, InternalRPC: part})).InternalRPC
}

// start runs a server without any of the verify settings.
func (l *lab) start(s spec) *server {
	if s.id == "" {
		s.id = strings.ReplaceAll(s.ip, ".", "-")
	}
	core, logs := observer.New(zap.WarnLevel)
	sv, host, secure := &server{logs: logs}, l.net.Host(s.ip), l.settings(s)
	deps := Deps{
		TLS: secure, Lookup: l.lookup, Logger: zap.New(core), Serve: func(c net.Conn) { sv.mux.ServeLinked(c) },
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := host.Dial(ctx, addr)
			if err == nil && s.wrap != nil {
				c = s.wrap(c)
			}
			return c, err
		},
	}
	deps.IsBranch, deps.IsRevoked = func(dc string) bool { return dc == s.branch }, s.revoked
	if s.proxy != "" {
		deps.Proxy = ProxyOf(&httpproxy.Config{HTTPSProxy: s.proxy, NoProxy: s.noProxy})
	}
	self := Peer{Datacenter: s.dc, ID: s.id, Name: s.id, Gossip: netip.AddrPortFrom(gossip.Placeholder(s.dc, s.id), 8302)}
	sv.Links = New(Config{Self: self, Hubs: s.hubs}, deps)
	cfg := wire.DefaultConfig()
	cfg.Addr = s.ip + ":8300"
	sv.mux = must(wire.New(cfg, stubs.Wire(wire.Deps{
		Network: host, TLS: secure, Link: sv.Accept, Logger: zap.New(core), Datacenter: s.dc,
	})))
	if err := errors.Join(sv.mux.Open(l.t.Context()), sv.Open(l.t.Context())); err != nil {
		l.t.Fatal(err)
	}
	l.close = append(l.close, sv.Close, sv.mux.Close)
	return sv
}

func (l *lab) name(host, ip string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.names[host] = ip
}

func (l *lab) lookup(_ context.Context, host string) ([]netip.Addr, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, err := netip.ParseAddr(l.names[host])
	return []netip.Addr{a}, err
}

// serve runs handle for each connection to an address, and closes the connection afterwards.
func (l *lab) serve(addr string, handle func(net.Conn)) {
	ip, _, _ := net.SplitHostPort(addr)
	listener := must(l.net.Host(ip).Listen(l.t.Context(), addr))
	l.wg.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			l.wg.Go(func() {
				defer c.Close()
				handle(c)
			})
		}
	})
}

// pass connects c with addr, from the machine ip.
func (l *lab) pass(c net.Conn, ip, addr string) {
	to, err := l.net.Host(ip).Dial(l.t.Context(), addr)
	if err != nil {
		return
	}
	l.wg.Go(func() {
		defer to.Close()
		_, _ = io.Copy(to, c)
	})
	_, _ = io.Copy(c, to)
}

func (sv *server) status() []condition.Link { return sv.Status(func(*Link) string { return "" }) }

func (sv *server) up() (n int) {
	for _, l := range sv.status() {
		if l.Up {
			n++
		}
	}
	return n
}

// wantProblem checks that a server has logged one line and lists one problem, both with the given text.
func (sv *server) wantProblem(t *testing.T, text string) {
	t.Helper()
	var problems []string
	for _, l := range sv.status() {
		if l.Problem != "" {
			problems = append(problems, l.Problem)
		}
	}
	if len(problems) != 1 || !strings.Contains(problems[0], text) {
		t.Errorf("the problems are %q, want one with %q", problems, text)
	}
	if lines := sv.logs.All(); len(lines) != 1 || !strings.Contains(lines[0].ContextMap()["problem"].(string), text) {
		t.Errorf("the log has %+v, want one line with %q", lines, text)
	}
}

const hubAddr = "10.0.0.1:8300"

func TestBadLinks(t *testing.T) {
	const site, other = "10.1.0.1", "10.0.0.9:8300"
	for name, tt := range map[string]struct {
		spec       func(l *lab) spec
		site, hubs string // what each end reports
	}{
		"own datacenter": {func(*lab) spec { return spec{dc: "hub"} }, "a server of this datacenter", "both servers are of datacenter hub"},
		"another CA": {func(*lab) spec { return spec{ca: newCA()} }, "the hub's certificate is signed by another CA",
			"the site's certificate is signed by another CA"},
		"another's name": {func(*lab) spec { return spec{dc: "good", certifies: "bad"} }, "is not for server.good.consul",
			"is not for server.good.consul"},
		"client certificate": {func(*lab) spec { return spec{role: tlsx.Client} }, "is not for server.site.consul",
			"is not for server.site.consul"},
		"copied machine": {func(*lab) spec { return spec{dc: "good", id: "10-2-0-1"} }, "another server with the node ID",
			"another server with the node ID"},
		"false hub": {func(l *lab) spec {
			l.start(spec{ip: "10.0.0.9", dc: "hub", certifies: "good"})
			return spec{hubs: []string{other}}
		}, "the hub's certificate is not for server.hub.consul", ""},
		"web server": {func(l *lab) spec {
			l.serve(other, func(c net.Conn) {
				_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
				_, _ = io.Copy(io.Discard, c)
			})
			return spec{hubs: []string{other}}
		}, "does not speak TLS", ""},
		"other TLS server": {func(l *lab) spec {
			cfg := l.settings(spec{dc: "hub", role: tlsx.CLI}).Server("h2")
			l.serve(other, func(c net.Conn) { _, _ = io.Copy(io.Discard, tls.Server(c, unaware(cfg))) })
			return spec{hubs: []string{other}}
		}, "names the server port", ""},
		"server without links": {func(l *lab) spec {
			cfg := l.settings(spec{dc: "hub"}).Server()
			l.serve(other, func(c net.Conn) { _, _ = io.Copy(io.Discard, tls.Server(c, unaware(cfg))) })
			return spec{hubs: []string{other}}
		}, "not one of our servers", ""},
		"mute server": {func(l *lab) spec {
			l.serve(other, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
			return spec{hubs: []string{other}}
		}, "the handshake got no answer", ""},
		"closed port":     {func(*lab) spec { return spec{hubs: []string{"10.0.0.1:8399"}} }, "connection refused", ""},
		"unknown name":    {func(*lab) spec { return spec{hubs: []string{"hub.example.com:8300"}} }, "cannot be resolved", ""},
		"malformed proxy": {func(*lab) spec { return spec{proxy: "http://u:se%zzcret@10.0.0.9:3128"} }, "HTTPS_PROXY must be a URL", ""},
		"other proxy":     {func(*lab) spec { return spec{proxy: "socks5://u:secret@10.0.0.9"} }, "HTTPS_PROXY must be a URL", ""},
	} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(l *lab) {
				hub := l.start(spec{ip: "10.0.0.1", dc: "hub"})
				good := l.start(spec{ip: "10.2.0.1", dc: "good", hubs: []string{hubAddr}})
				time.Sleep(time.Second)
				s := tt.spec(l)
				if s.ip = site; s.dc == "" {
					s.dc = "site"
				}
				if s.hubs == nil {
					s.hubs = []string{hubAddr}
				}
				bad := l.start(s)
				time.Sleep(5 * time.Minute)
				bad.wantProblem(l.t, tt.site)
				if tt.hubs != "" {
					hub.wantProblem(l.t, tt.hubs)
				}
				if bad.up() != 0 || hub.up() != 1 || good.up() != 1 || good.All()[0].Age() < 5*time.Minute {
					l.t.Errorf("the hub has %+v, and the good site %+v", hub.status(), good.status())
				}
			})
		})
	}
}

// unaware returns a configuration that does not know the protocol of links.
func unaware(cfg *tls.Config) *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return cfg.GetConfigForClient(new(tls.ClientHelloInfo))
	}}
}

func TestUnsteadyLink(t *testing.T) {
	withLab(t, func(l *lab) {
		hub := l.start(spec{ip: "10.0.0.1", dc: "hub"})
		l.serve("10.0.0.9:8300", func(c net.Conn) {
			defer time.AfterFunc(3*time.Second, func() { _ = c.Close() }).Stop()
			l.pass(c, "10.0.0.9", hubAddr)
		})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{"10.0.0.9:8300"}})
		time.Sleep(5 * time.Minute)
		for range 40 { // also in the moments without a link
			time.Sleep(100 * time.Millisecond)
			site.wantProblem(l.t, "times a minute")
			hub.wantProblem(l.t, "times a minute")
		}
	})
}

// TestBreakAfterFrozenHub breaks a link whose last ping has taken seconds.
func TestBreakAfterFrozenHub(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub"})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}})
		time.Sleep(time.Minute)
		old := site.All()[0]
		l.net.Host("10.0.0.1").Freeze()
		time.Sleep(8 * time.Second)
		l.net.Host("10.0.0.1").Thaw()
		time.Sleep(100 * time.Millisecond)
		l.net.Strand("10.1.0.1", "10.0.0.1")
		time.Sleep(3 * time.Second)
		if old.Up() {
			l.t.Errorf("the link counts as up after %v of silence", old.conn.quiet())
		}
	})
}

// TestBreakWhileServerIsMissing breaks the only link. Its address has been tried for another server, as a load balancer would be.
func TestBreakWhileServerIsMissing(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub", id: "a"})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}})
		time.Sleep(time.Second)
		site.SetServers([]Server{{Datacenter: "hub", ID: "a", Alive: true}, {Datacenter: "hub", ID: "b", Alive: true}})
		for range 5 {
			time.Sleep(time.Minute)
			l.net.Strand("10.1.0.1", "10.0.0.1")
			if time.Sleep(3 * time.Second); site.up() != 1 {
				l.t.Errorf("the site has %+v", site.status())
			}
		}
	})
}

// TestServerEnrolsAgain lets gossip announce a server of the hub while the site's records still list its name as revoked.
func TestServerEnrolsAgain(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub", id: "a"})
		l.start(spec{ip: "10.0.0.2", dc: "hub", id: "b"})
		var enrolled atomic.Bool
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}, revoked: func(sv Server) bool {
			return sv.ID == "b" && !enrolled.Load()
		}})
		time.Sleep(time.Second)
		site.SetServers([]Server{{Datacenter: "hub", ID: "a", Alive: true}, {Datacenter: "hub", ID: "b", Address: "10.0.0.2:8300", Alive: true}})
		if time.Sleep(time.Minute); site.up() != 1 {
			l.t.Errorf("with a revoked server, the site has %+v", site.status())
		}
		enrolled.Store(true)
		if time.Sleep(2 * time.Second); site.up() != 2 {
			l.t.Errorf("after the enrolment, the site has %+v", site.status())
		}
	})
}

// TestBreakDuringSearch breaks the only link in the handshake that looks for another server at its address. The next attempt must
// follow that handshake's timeout without a backoff.
func TestBreakDuringSearch(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub", id: "a"})
		var armed atomic.Bool
		stalled := make(chan struct{}, 1)
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}, wrap: func(c net.Conn) net.Conn {
			if armed.Swap(false) {
				l.net.Strand("10.1.0.1", "10.0.0.1")
				stalled <- struct{}{}
			}
			return c
		}})
		time.Sleep(time.Second)
		site.SetServers([]Server{{Datacenter: "hub", ID: "a", Alive: true}, {Datacenter: "hub", ID: "b", Alive: true}})
		time.Sleep(time.Minute)
		armed.Store(true)
		<-stalled
		if time.Sleep(dialTimeout + 200*time.Millisecond); site.up() != 1 {
			l.t.Errorf("the site has %+v", site.status())
		}
	})
}

// TestStalledHandshake lets a NAT lose its table twice: once with the link, and once with the handshake of the next one.
func TestStalledHandshake(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub"})
		var dials atomic.Int32
		stalled := make(chan struct{})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}, wrap: func(c net.Conn) net.Conn {
			if dials.Add(1) == 2 {
				l.net.Strand("10.1.0.1", "10.0.0.1")
				close(stalled)
			}
			return c
		}})
		time.Sleep(time.Minute)
		l.net.Strand("10.1.0.1", "10.0.0.1")
		<-stalled
		time.Sleep(3 * time.Second)
		if site.up() != 1 {
			l.t.Errorf("the site has %+v", site.status())
		}
	})
}

func TestNameIsResolvedAgain(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub"})
		moved := l.start(spec{ip: "10.0.0.2", dc: "hub"})
		l.name("hub.example.com", "10.0.0.1")
		l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{"hub.example.com:8300"}})
		time.Sleep(time.Minute)
		l.name("hub.example.com", "10.0.0.2")
		l.net.Isolate("10.0.0.1") // no error reaches the site
		time.Sleep(3 * time.Second)
		if moved.up() != 1 {
			l.t.Errorf("the new hub has %+v", moved.status())
		}
	})
}

func TestLoadBalancer(t *testing.T) {
	withLab(t, func(l *lab) {
		var servers []Server
		turns := make(chan string, 3)
		for _, ip := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
			sv := l.start(spec{ip: ip, dc: "hub"})
			servers = append(servers, Server{Datacenter: "hub", ID: sv.cfg.Self.ID, Address: ip + ":8300", Alive: true})
			l.net.Cut("10.1.0.1", ip)
			turns <- ip
		}
		l.serve("10.0.0.9:443", func(c net.Conn) {
			ip := <-turns
			turns <- ip
			l.pass(c, "10.0.0.9", ip+":8300")
		})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{"10.0.0.9:443"}})
		time.Sleep(time.Second)
		site.SetServers(servers)
		time.Sleep(time.Minute)
		if got := site.status(); len(got) != 3 || site.up() != 3 || site.logs.Len() > 0 {
			l.t.Errorf("the site has %+v, and has logged %+v", got, site.logs.All())
		}
	})
}

func TestProxy(t *testing.T) {
	withLab(t, func(l *lab) {
		hub := l.start(spec{ip: "10.0.0.1", dc: "hub"})
		l.serve("10.1.0.9:3128", func(c net.Conn) {
			req, err := http.ReadRequest(bufio.NewReader(c))
			if err != nil || req.Method != http.MethodConnect || req.RequestURI != "hub.example.com:8300" ||
				req.Header.Get("Proxy-Authorization") != "Basic dXNlcjpzZWNyZXQ=" {
				_, _ = io.WriteString(c, "HTTP/1.1 407 \x1b[2J\r\n\r\n")
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			l.pass(c, "10.1.0.9", hubAddr)
		})
		hubs := []string{"hub.example.com:8300"}
		l.start(spec{ip: "10.1.0.1", dc: "site", hubs: hubs, proxy: "http://user:secret@10.1.0.9:3128"})
		wrong := l.start(spec{ip: "10.1.0.2", dc: "site", hubs: hubs, proxy: "http://user:wrong@10.1.0.9:3128"})
		time.Sleep(time.Minute)
		if hub.up() != 1 {
			l.t.Errorf("the hub has %+v", hub.status())
		}
		wrong.wantProblem(l.t, "the proxy 10.1.0.9:3128 does not connect (it answers 407 Proxy Authentication Required)")
	})
}

func TestNoProxyByName(t *testing.T) {
	withLab(t, func(l *lab) {
		l.start(spec{ip: "10.0.0.1", dc: "hub"})
		l.name("hub.example.com", "10.0.0.1")
		for i, exempt := range []string{"hub.example.com", ".example.com", "hub.example.com:8300"} {
			ip := netip.AddrFrom4([4]byte{10, 1, 0, byte(i + 1)}).String()
			site := l.start(spec{ip: ip, dc: "site", hubs: []string{"hub.example.com:8300"}, proxy: "http://10.1.0.9:3128", noProxy: exempt})
			time.Sleep(5 * time.Second)
			if site.up() != 1 {
				l.t.Errorf("with NO_PROXY=%s, the site has %+v", exempt, site.status())
			}
		}
	})
}

// open opens a stream with the first byte of a protocol of package wire.
func open(t *testing.T, from *server, first byte) net.Conn {
	c := must(from.All()[0].Open(t.Context()))
	must(c.Write([]byte{first}))
	return c
}

const firstRaft, firstCalls = 0xc1, 0xc2

func TestStreamsHaveNoRightsOfServers(t *testing.T) {
	withLab(t, func(l *lab) {
		hub := l.start(spec{ip: "10.0.0.1", dc: "hub"})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}})
		time.Sleep(time.Second)
		for _, ends := range [][2]*server{{site, hub}, {hub, site}} {
			if _, err := open(l.t, ends[0], firstRaft).Read(make([]byte, 1)); !errors.Is(err, io.EOF) || ends[1].mux.Stats().Raft > 0 {
				l.t.Errorf("a raft stream got %v", err)
			}
			open(l.t, ends[0], firstCalls)
			if err := ends[1].mux.RequireServer(must(ends[1].mux.Calls().Accept())); err == nil {
				l.t.Error("a stream of a link passes for a server of the own datacenter")
			}
		}
	})
}

// slow is a connection that sends 1 Mbit/s.
type slow struct{ net.Conn }

func (c slow) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * 8 * time.Microsecond)
	return c.Conn.Write(p)
}

func TestTransferDoesNotDelayHeartbeats(t *testing.T) {
	withLab(t, func(l *lab) {
		hub := l.start(spec{ip: "10.0.0.1", dc: "hub"})
		site := l.start(spec{ip: "10.1.0.1", dc: "site", hubs: []string{hubAddr}, wrap: func(c net.Conn) net.Conn { return slow{c} }})
		time.Sleep(time.Second)
		beats := open(l.t, site, firstCalls)
		heard := must(hub.mux.Calls().Accept())
		transfer := open(l.t, site, firstCalls)
		received := must(hub.mux.Calls().Accept())
		data, began := bytes.Repeat([]byte("0123456789"), 250_000), time.Now()
		l.wg.Go(func() {
			defer transfer.Close()
			must(transfer.Write(data))
		})
		done := make(chan time.Duration, 1)
		l.wg.Go(func() {
			if !bytes.Equal(must(io.ReadAll(received)), data) {
				l.t.Error("the transfer arrived changed")
			}
			done <- time.Since(began)
		})
		for len(done) == 0 {
			sent := time.Now()
			must(beats.Write([]byte{1}))
			must(heard.Read(make([]byte, 1)))
			if took := time.Since(sent); took > 150*time.Millisecond {
				l.t.Fatalf("a heartbeat took %v", took)
			}
			time.Sleep(400 * time.Millisecond)
		}
		if took := <-done; took > 21*time.Second {
			l.t.Errorf("the transfer took %v, although the connection can carry it in 20 s", took)
		}
	})
}

func FuzzHello(f *testing.F) {
	for _, h := range []hello{
		{Peer: Peer{Datacenter: "dc1", ID: "a", Name: "s1", Gossip: netip.MustParseAddrPort("10.0.0.1:8302")}},
		{Peer: Peer{Datacenter: "dc1"}, Refusal: "no\x1b[2J\n"},
	} {
		var b bytes.Buffer
		if err := writeHello(&b, h); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		h, err := readHello(bytes.NewReader(data))
		if err == nil && strings.ContainsAny(h.Datacenter+h.Name+h.Refusal, "\x1b\n") {
			t.Errorf("accepted %+v", h)
		}
	})
}

func TestBadLinksOfBranches(t *testing.T) {
	for name, c := range map[string]struct{ atHub, atDialer, dialer, want string }{
		"a branch accepts no link": {"hub", "", "shop", "hub is a branch"},
		"nobody dials a branch":    {"", "hub", "shop", "hub is a branch"},
		"another spelling":         {"shop", "", "SHOP", "has capital letters"},
	} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(l *lab) {
				l.start(spec{ip: "10.0.0.1", dc: "hub", branch: c.atHub})
				sv := l.start(spec{ip: "10.0.1.1", dc: c.dialer, certifies: "shop", branch: c.atDialer, hubs: []string{"10.0.0.1:8300"}})
				time.Sleep(time.Minute)
				sv.wantProblem(l.t, c.want)
			})
		})
	}
}
