package proxy

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/model/intention"
	"consul.internal/view"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is a Proxy with web, whose upstream is db, and the Source of both. The proxy uses
// system calls on its sockets, so that these tests run on loopback in real time.
type fixture struct {
	*testing.T
	*Proxy
	logs     *observer.ObservedLogs
	root     *tls.Certificate
	upstream string

	lock      sync.Mutex
	roots     *x509.CertPool
	leaves    map[string]*tls.Certificate
	policies  map[string]*Policy
	instances []*catalog.Instance
	resolver  *catalog.Resolver
	routing   *catalog.Routing
}

// patient keeps a busy machine from running into the default time limits.
const patient = 60000

func newFixture(t *testing.T, cfg Config) *fixture {
	core, logs := observer.New(zap.InfoLevel)
	f := &fixture{T: t, logs: logs, roots: x509.NewCertPool(), root: issue(nil, "spiffe://td.consul", 0)}
	f.roots.AddCert(f.root.Leaf)
	f.leaves = map[string]*tls.Certificate{"web": issue(f.root, uri("web"), 0), "db": issue(f.root, uri("db"), 0)}
	cfg.Datacenter, cfg.Bind, cfg.Park = "dc1", "127.0.0.1", time.Millisecond // so that all tests park and resume
	counted := metrics.DefaultConfig()
	counted.Retention = time.Hour
	f.Proxy = New(cfg, Deps{Source: f, Log: zap.New(core), Metrics: metrics.New(counted)})
	f.write()
	must(0, f.Open(t.Context()))
	t.Cleanup(func() {
		must(0, f.Close())
		if len(f.allLinks()) > 0 || f.handshakes.Len() > 0 {
			t.Error("connections are left after Close")
		}
	})
	f.upstream = f.set("web", func(s *catalog.Service, port int) {
		s.Proxy.Upstreams = []any{map[string]any{"DestinationName": "db", "LocalBindPort": port, "Config": map[string]any{"connect_timeout_ms": patient}}}
	})
	return f
}

// set adds a sidecar that listens on a free port, and returns that address.
func (f *fixture) set(name string, use func(s *catalog.Service, port int)) string {
	for {
		free := must(net.Listen("tcp", "127.0.0.1:0"))
		_ = free.Close()
		s := &catalog.Service{
			Kind: definition.KindProxy, ID: rand.Text(),
			Proxy: catalog.Proxy{DestinationServiceName: name, Config: map[string]any{"local_connect_timeout_ms": patient}},
		}
		use(s, free.Addr().(*net.TCPAddr).Port)
		f.Set(s, definition.Sidecar{}, func() string { return "" })
		f.setup.Lock()
		err := f.sidecars[s.ID].listeners[0].err
		f.setup.Unlock()
		if err == nil {
			return free.Addr().String()
		}
		f.Remove(s.ID)
	}
}

// db adds an instance and returns the address of its sidecar. With nil its program refuses.
func (f *fixture) db(program func(*net.TCPConn)) string {
	var svc *catalog.Service
	local := 0
	if program != nil {
		local = f.program(program)
	}
	addr := f.set("db", func(s *catalog.Service, port int) { s.Port, s.Proxy.LocalServicePort, svc = port, local, s })
	f.change(func() {
		f.instances = append(f.instances, &catalog.Instance{Node: &catalog.Node{Name: fmt.Sprint("n", len(f.instances)), Address: "127.0.0.1"}, Service: svc})
	})
	return addr
}

func (f *fixture) program(handle func(*net.TCPConn)) (port int) {
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	f.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.AcceptTCP(); err == nil; c, err = l.AcceptTCP() {
			go func() {
				defer c.Close()
				handle(c)
			}()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

func echo(c *net.TCPConn) { _, _ = io.Copy(c, struct{ io.Reader }{c}) }

func (f *fixture) change(do func()) {
	f.lock.Lock()
	defer f.lock.Unlock()
	do()
	f.PolicyChanged()
}

// write replaces all config entries.
func (f *fixture) write(texts ...string) {
	var entries []*configentry.Entry
	for _, text := range texts {
		e := must(configentry.DecodeJSON([]byte(text)))
		entries = append(entries, must(e, e.Prepare()))
	}
	allow := intention.Default{ACLAllow: true}
	f.change(func() {
		f.policies = map[string]*Policy{"web": NewPolicy("web", entries, allow), "db": NewPolicy("db", entries, allow)}
	})
}

func (f *fixture) Identity(_ context.Context, service, _ string) (Identity, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	return Identity{f.leaves[service], f.roots, "td.consul"}, nil
}

func (f *fixture) Policy(_ context.Context, service string) (*Policy, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	if f.policies[service] == nil {
		return nil, errNoPolicy
	}
	return f.policies[service], nil
}

func (f *fixture) Endpoints(_ context.Context, _, service string) (*view.Service, view.State, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	return view.NewEndpoints(service, slices.Clone(f.instances), &changefeed.Mesh{Resolver: f.resolver, Routing: f.routing}), view.State{}, nil
}

func (f *fixture) Query(context.Context, string, string, string) (Result, error) {
	return Result{}, errors.ErrUnsupported
}

func uri(service string) string { return "spiffe://td.consul/ns/default/dc/dc1/svc/" + service }

// issue returns a certificate that is valid for an hour around now plus shift; a root if by is nil.
func issue(by *tls.Certificate, id string, shift time.Duration) *tls.Certificate {
	key, at := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), time.Now().Add(shift)
	c := &x509.Certificate{
		URIs: []*url.URL{must(url.Parse(id))}, NotBefore: at.Add(-time.Hour), NotAfter: at.Add(time.Hour), IsCA: by == nil, BasicConstraintsValid: true,
	}
	if by == nil {
		c.Subject, by = pkix.Name{CommonName: "root"}, &tls.Certificate{Leaf: c, PrivateKey: key}
	}
	der := must(x509.CreateCertificate(rand.Reader, c, by.Leaf, key.Public(), by.PrivateKey))
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: must(x509.ParseCertificate(der))}
}

func (f *fixture) dial(addr string) *net.TCPConn {
	c := must(net.Dial("tcp", addr))
	f.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	return c.(*net.TCPConn)
}

func ping(c net.Conn) error {
	_, _ = c.Write([]byte{1})
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

// connected returns a working connection to the upstream.
func (f *fixture) connected() *net.TCPConn {
	c := f.dial(f.upstream)
	return must(c, ping(c))
}

// refused fails the test unless the next connection fails, with a text in the log.
func (f *fixture) refused(text string) {
	f.Helper()
	if c, err := net.Dial("tcp", f.upstream); err == nil { // the reset may come first
		defer c.Close()
		if ping(c) == nil {
			f.Fatal("the connection works")
		}
	}
	f.logged(text)
}

// transfer sends random bytes through an echo, with the end of the stream.
func transfer(c *net.TCPConn, size int) error {
	sent := make([]byte, size)
	_, _ = rand.Read(sent)
	go func() {
		_, _ = c.Write(sent)
		_ = c.CloseWrite()
	}()
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, sent) {
		return fmt.Errorf("%d bytes differ from the %d that were sent: %v", len(got), size, err)
	}
	return nil
}

func (f *fixture) until(what string, done func() bool) {
	f.Helper()
	for end, tick := time.Now().Add(time.Minute), time.Tick(2*time.Millisecond); !done(); <-tick {
		if time.Now().After(end) {
			f.Fatalf("waited in vain for %s; log: %v", what, f.logs.All())
		}
	}
}

func (f *fixture) logged(text string) {
	f.Helper()
	f.until(text, func() bool { return strings.Contains(fmt.Sprint(f.logs.All()), text) })
}

func (f *fixture) linksLeft(n int) {
	f.Helper()
	f.until(fmt.Sprint(n, " connections"), func() bool { return len(f.allLinks()) == n })
}
