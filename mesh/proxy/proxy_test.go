package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/test/harness"
)

const denyWeb = `{"Kind":"service-intentions","Name":"db","Sources":[{"Name":"web","Action":"deny"}]}`

func TestStreams(t *testing.T) {
	f := newFixture(t, Config{})
	f.db(echo)
	var wg sync.WaitGroup
	var total uint64
	for _, size := range []int{0, 1, smallChunk, smallChunk + 1, 16 << 10, 16<<10 + 1, chunk, chunk + 1, 20 << 20} {
		total += uint64(size)
		wg.Go(func() {
			if err := transfer(f.dial(f.upstream), size); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	f.linksLeft(0)
	want := []PairStatus{{Pair{Outbound, "web", "db"}, 0, 9, 0, total, total, "", 0, false}, {Pair{Inbound, "web", "db"}, 0, 9, 0, total, total, "", 0, false}}
	if got := f.Status(t.Context()).Traffic; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestDenialClosesConnections(t *testing.T) {
	f := newFixture(t, Config{Sweep: time.Hour})
	f.db(echo)
	idle, full := f.connected(), f.connected()
	for b, err := make([]byte, 1<<20), error(nil); err == nil; _, err = full.Write(b) { // until every buffer is full
		_ = full.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	}
	f.write(denyWeb)
	_ = full.SetDeadline(time.Now().Add(time.Minute))
	for _, c := range []net.Conn{idle, full} {
		if _, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the connection ended with %v", err)
		}
	}
	f.linksLeft(0)
	f.logged(reasonRevoked)
	for range 3 {
		f.refused("intention web => db (deny)")
	}
	f.linksLeft(0)
	if f.logs.FilterMessage("refused a connection").Len() != 2 {
		t.Errorf("want one line on each side: %v", f.logs.All())
	}
	f.write()
	f.connected()
}

func TestSessionsEndWithTheirPermission(t *testing.T) {
	for name, revoke := range map[string]func(*fixture){
		"intention web => db": func(f *fixture) { f.write(denyWeb) },
		"unknown authority":   func(f *fixture) { f.change(func() { f.roots = x509.NewCertPool() }) },
	} {
		f := newFixture(t, Config{})
		addr := f.db(echo)
		cfg := &tls.Config{
			Certificates: []tls.Certificate{*f.leaves["web"]}, InsecureSkipVerify: true,
			ClientSessionCache: tls.NewLRUClientSessionCache(1), NextProtos: []string{"h2"},
		}
		f.until("a resumed session", func() bool {
			c := tls.Client(f.dial(addr), cfg)
			return must(c, ping(c)).ConnectionState().DidResume
		})
		revoke(f)
		if ping(tls.Client(f.dial(addr), cfg)) == nil {
			t.Errorf("%s: the session was accepted", name)
		}
		f.logged(name)
	}
}

func TestRememberedCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, own := issue(nil, "spiffe://td.consul", 0), Identity{Roots: x509.NewCertPool(), TrustDomain: "td.consul"}
		own.Roots.AddCert(root.Leaf)
		var v verifier
		early, late := issue(root, uri("web"), -30*time.Minute).Leaf, issue(root, uri("web"), 30*time.Minute).Leaf
		for _, c := range []*x509.Certificate{early, late} { // the second one ends with its root
			must(v.verify(own, []*x509.Certificate{c}))
			time.Sleep(31 * time.Minute)
			if _, err := v.verify(own, []*x509.Certificate{c}); err == nil {
				t.Errorf("valid at %v", time.Now())
			}
		}
	})
}

func TestBadCertificates(t *testing.T) {
	for _, c := range []struct {
		id, text string
		shift    time.Duration
	}{
		{"spiffe://other.consul/ns/default/dc/dc1/svc/db", "its trust domain is", 0},
		{"spiffe://td.consul/agent/client/dc/dc1/id/n", "instead of a service", 0},
		{uri("db"), "is after", -2 * time.Hour},
		{uri("db"), "is before", 2 * time.Hour},
		{uri("other"), `the peer is "other"`, 0},
		{"spiffe://td.consul/ns/default/dc/dc2/svc/db", `the peer is "db" of dc2`, 0},
	} {
		for _, end := range []string{"db", "web"} {
			if end == "web" && c.text[:3] == "the" {
				continue // any service may call
			}
			f := newFixture(t, Config{})
			f.db(echo)
			f.change(func() { f.leaves[end] = issue(f.root, c.id, c.shift) })
			f.refused(c.text)
		}
	}
}

func TestBadPeers(t *testing.T) {
	for _, c := range []struct {
		text    string
		timeout int
		send    func(net.Conn)
	}{
		{"did not finish the handshake", 50, func(net.Conn) {}},
		{"did not finish the handshake", 50, func(c net.Conn) {
			for b, tick := []byte{22, 3, 1, 63, 0}, time.Tick(10*time.Millisecond); ; <-tick {
				if _, err := c.Write(b); err != nil {
					return
				}
				b = b[:1]
			}
		}},
		{"does not speak TLS", patient, func(c net.Conn) { fmt.Fprint(c, "GET / HTTP/1.1\r\n\r\n") }},
		{"didn't provide a certificate", patient, func(c net.Conn) { _ = ping(tls.Client(c, &tls.Config{InsecureSkipVerify: true})) }},
	} {
		f := newFixture(t, Config{})
		f.write(fmt.Sprintf(`{"Kind":"proxy-defaults","Name":"global","Config":{"handshake_timeout_ms":%d}}`, c.timeout))
		c.send(f.dial(f.db(func(*net.TCPConn) { t.Error("the program was reached") })))
		f.logged(c.text)
		f.linksLeft(0)
	}
}

func TestSilentPeersKeepNobodyOut(t *testing.T) {
	f := newFixture(t, Config{MaxConnections: 8})
	f.write(`{"Kind":"proxy-defaults","Name":"global","Config":{"handshake_timeout_ms":600000}}`)
	addr := f.db(echo)
	for n := range 20 {
		f.dial(addr)
		f.until("its accept", func() bool {
			return len(f.allLinks())+int(f.traffic.of(Pair{Inbound, unknown, "db"}).failed.Load()) > n
		})
		f.linksLeft(min(n+1, 4))
	}
	f.connected()
	f.logged("slowest of too many handshakes")
}

func TestLimits(t *testing.T) {
	for text, entry := range map[string]string{
		"MaxInboundConnections": `{"Kind":"service-defaults","Name":"db","MaxInboundConnections":2}`,
		"(MaxConnections)":      `{"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Overrides":[{"Name":"db","Limits":{"MaxConnections":2}}]}}`,
		"LimitNOFILE":           `{"Kind":"mesh"}`,
	} {
		f := newFixture(t, Config{MaxConnections: map[string]int{"LimitNOFILE": 4}[text]})
		f.write(entry)
		f.db(echo)
		first, _ := f.connected(), f.connected()
		f.refused(text)
		_ = first.Close()
		f.linksLeft(2)
		f.connected()
	}
	f := newFixture(t, Config{})
	f.write(`{"Kind":"service-defaults","Name":"db","RateLimits":{"InstanceLevel":{"RequestsPerSecond":1,"RequestsMaxBurst":2}}}`)
	addr := f.db(echo)
	f.connected()
	f.connected()
	f.until("a refusal", func() bool {
		return ping(tls.Client(f.dial(addr), &tls.Config{Certificates: []tls.Certificate{*f.leaves["web"]}, InsecureSkipVerify: true})) != nil
	})
	f.logged("RateLimits")
}

func TestUpstreamRate(t *testing.T) {
	const entry = `{"Kind":"service-defaults","Name":"web","Meta":{%s}}`
	for _, meta := range []string{`"upstream-rate":"2"`, `"upstream-rate":"9999","upstream-rate-DB":"2"`} {
		f := newFixture(t, Config{})
		f.write(fmt.Sprintf(entry, meta))
		f.db(echo)
		open, _ := f.connected(), f.connected()
		f.until("a refusal", func() bool {
			c, err := net.Dial("tcp", f.upstream)
			return err != nil || errors.Join(ping(c), c.Close()) != nil
		})
		f.logged("more than 2 new connections a second")
		must(0, ping(open))
		f.write(fmt.Sprintf(entry, `"upstream-rate":"1","upstream-rate-db":"0"`))
		for range 5 {
			f.connected()
		}
	}
	for _, meta := range []string{`"upstream-rate":"-1"`, `"upstream-rate-db":"10/s"`, `"Upstream-Rate-db":"x"`} {
		e := must(configentry.DecodeJSON(fmt.Appendf(nil, entry, meta)))
		if err := e.Prepare(); err != nil || e.UpstreamRate("db") != 0 {
			t.Errorf("a stored entry with %s: rate %d, %v", meta, e.UpstreamRate("db"), err)
		}
		if configentry.Admit(nil, e.Kind, e.Name, e) == nil {
			t.Errorf("%s was accepted", meta)
		}
	}
}

func TestNextInstance(t *testing.T) {
	f := newFixture(t, Config{})
	f.write(`{"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"MaxFailures":2,"BaseEjectionTime":"1h"}}}}`)
	f.db(nil)
	f.refused("cannot reach its program")
	f.logged("the local program does not accept")
	f.db(echo)
	for range 10 {
		must(0, transfer(f.dial(f.upstream), 100))
	}
	f.linksLeft(0)
	if n := f.traffic.of(Pair{Inbound, "web", "db"}).failed.Load(); n != 2 {
		t.Errorf("the refusing instance got %d connections, want 2 until its ejection", n)
	}
}

func TestBalance(t *testing.T) {
	f := newFixture(t, Config{})
	for _, name := range "abcd" {
		f.db(func(c *net.TCPConn) { fmt.Fprintf(c, "%c", name) })
	}
	edit := func(n int, status catalog.Status, weight int) {
		f.change(func() {
			svc := *f.instances[n].Service
			svc.Weights = catalog.Weights{Passing: weight, Warning: weight}
			f.instances[n] = &catalog.Instance{Node: f.instances[n].Node, Service: &svc, Checks: []*catalog.Check{{Status: status}}}
		})
	}
	expect := func(want string) {
		t.Helper()
		var got []byte
		for range want {
			got = append(got, must(io.ReadAll(f.dial(f.upstream)))...)
		}
		slices.Sort(got)
		if string(got) != want {
			t.Errorf("instances %s, want %s", got, want)
		}
	}
	edit(0, catalog.Passing, 3)
	edit(1, catalog.Critical, 1)
	expect("aaaaaaccdd")
	f.change(func() {
		f.resolver = &catalog.Resolver{DefaultSubset: "c", Failover: map[string][]catalog.Target{"*": {{Subset: "d"}}},
			Subsets: map[string]catalog.Subset{"c": {Filter: "Node.Node == n2", OnlyPassing: true}, "d": {Filter: "Node.Node == n3"}}}
	})
	expect("cc")
	edit(2, catalog.Warning, 1)
	expect("dd")
}

func TestWaiting(t *testing.T) {
	f := newFixture(t, Config{Wait: time.Minute})
	f.change(func() { f.policies = nil })
	c := f.dial(f.upstream)
	f.linksLeft(1)
	f.write()
	f.db(echo)
	must(0, transfer(c, 100))

	f = newFixture(t, Config{Wait: 30 * time.Millisecond})
	f.refused("db has no healthy instance")
	f.db(echo)
	f.change(func() { delete(f.policies, "db") })
	f.refused("the intentions of db are not known")
}

func TestOneDirectionClosed(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond, HalfClosed: 20 * time.Millisecond})
	f.db(func(c *net.TCPConn) { echo(c); <-t.Context().Done() })
	open, half := f.connected(), f.connected()
	_ = half.CloseWrite()
	f.logged("one direction was closed")
	f.linksLeft(2)
	must(0, ping(open))
}

func TestRemoveAndDrain(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond})
	f.db(echo)
	c, svc := f.connected(), f.instances[0].Service
	f.Set(svc, definition.Sidecar{}, func() string { return "" })
	must(0, ping(c))
	f.connected()
	f.Remove(svc.ID)
	f.logged("was deregistered")
	f.linksLeft(0)

	f = newFixture(t, Config{})
	f.db(echo)
	c = f.connected()
	var wg sync.WaitGroup
	wg.Go(func() { f.Drain(t.Context()) })
	f.until("the drain", func() bool { f.setup.Lock(); defer f.setup.Unlock(); return f.draining.Load() })
	f.change(func() { f.policies = nil }) // the last instances have left the catalog, and web still dials
	f.refused("no instance accepts")
	must(0, transfer(c, 1<<20))
	wg.Wait()
}

func TestSocketKeepsOtherFiles(t *testing.T) {
	f, dir := newFixture(t, Config{}), t.TempDir()
	f.db(echo)
	must(0, os.WriteFile(dir+"/file", nil, 0o600))
	defer must(net.Listen("unix", dir+"/live")).Close()
	stale := must(net.ListenUnix("unix", &net.UnixAddr{Name: dir + "/stale"}))
	stale.SetUnlinkOnClose(false)
	_ = stale.Close()
	for _, name := range []string{"file", "live", "stale"} {
		f.Set(&catalog.Service{ID: name, Kind: definition.KindProxy, Proxy: catalog.Proxy{DestinationServiceName: "web",
			Upstreams: []any{map[string]any{"DestinationName": "db", "LocalBindSocketPath": dir + "/" + name}}}},
			definition.Sidecar{}, func() string { return "" })
	}
	f.logged("file: address already in use")
	f.logged("live: address already in use")
	c := must(net.Dial("unix", dir+"/stale"))
	defer c.Close()
	must(0, ping(c))
}

func TestExposedPath(t *testing.T) {
	f := newFixture(t, Config{})
	for _, protocol := range []string{"http", "http2"} {
		var only http.Protocols
		only.SetHTTP1(protocol == "http")
		only.SetUnencryptedHTTP2(protocol == "http2")
		program := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) }))
		program.Config.Protocols = &only
		program.Start()
		defer program.Close()
		addr := f.set("db", func(s *catalog.Service, port int) {
			s.Proxy.Expose = catalog.Object{"Paths": map[string]any{
				"Path": "/health", "ListenerPort": port, "Protocol": protocol, "LocalPathPort": program.Listener.Addr().(*net.TCPAddr).Port,
			}}
		})
		client := http.Client{Transport: &http.Transport{Protocols: &only}}
		for path, passes := range map[string]bool{"/health": true, "/health?full=1": true, "/admin": false, "/health/../admin": false} {
			resp := must(client.Get("http://" + addr + path))
			if body := must(io.ReadAll(resp.Body)); (string(body) == path) != passes || (resp.StatusCode == http.StatusNotFound) == passes {
				t.Errorf("%s request for %s = %s %s, want it to pass: %t (otherwise 404)", protocol, path, resp.Status, body, passes)
			}
		}
	}
}

func TestPathExposedByDefaults(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond})
	f.db(echo)
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	defer program.Close()
	port := must(net.Listen("tcp", "127.0.0.1:"+harness.Port(t)))
	answers := func() bool {
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(fmt.Sprint("http://", port.Addr(), "/health"))
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusTeapot
	}
	f.write(fmt.Sprintf(`{"Kind":"service-defaults","Name":"db","Expose":{"Paths":[{"Path":"/health","ListenerPort":%d,"LocalPathPort":%d}]}}`,
		port.Addr().(*net.TCPAddr).Port, program.Listener.Addr().(*net.TCPAddr).Port))
	f.logged("address already in use")
	_ = port.Close()
	f.until("the path", answers)
	f.write()
	f.until("the end of the path", func() bool { return !answers() })
	f.connected()
}
