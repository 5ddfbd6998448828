package recurse

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/tlsx"
	"consul.internal/test/memnet"
)

const agentIP, secureIP = "10.0.0.100", "10.0.0.9"

// secure is an encrypted upstream, 10 ms away. Its certificate is for dns.example and for its address.
type secure struct {
	*network
	net    *memnet.Net
	caFile string
	conns  atomic.Int32
	open   atomic.Int32
	// lanes is how many queries of a connection the server works on at a time, or 0 for all. Set it before the first query.
	lanes int
}

// eachProtocol runs a test against an upstream of each protocol. The address has no name.
func eachProtocol(t *testing.T, answer server, test func(t *testing.T, s *secure, address string)) {
	for _, protocol := range []string{"dot", "h2", "http/1.1"} {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				address := "https://" + secureIP + ":853"
				if protocol == "dot" {
					address = "tls://" + secureIP
				}
				test(t, startSecure(t, protocol, answer), address)
			})
		})
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func startSecure(t *testing.T, protocol string, answer server) *secure {
	now := time.Now()
	ca := must(tlsx.MintAuthority(tlsx.AuthorityRequest{NotBefore: now, NotAfter: now.Add(time.Hour)}))
	pair := must(must(tlsx.ReadAuthority(ca)).Mint(tlsx.Request{Role: tlsx.Server, Datacenter: "dc1", Domain: "consul",
		DNSNames: []string{"dns.example"}, IPs: []net.IP{net.ParseIP(secureIP)}, NotBefore: now, NotAfter: now.Add(time.Hour)}))
	s := &secure{net: memnet.New(1), caFile: filepath.Join(t.TempDir(), "ca.pem")}
	if err := os.WriteFile(s.caFile, ca.Cert, 0o600); err != nil {
		t.Fatal(err)
	}
	s.net.SetDefault(memnet.Rule{Delay: 5 * time.Millisecond})
	agent := s.net.Host(agentIP)
	s.network = &network{servers: map[string]server{secureIP + ":53": resolves}}
	s.streams = func(ctx context.Context, network, address string) (net.Conn, error) {
		s.conns.Add(1)
		return agent.DialContext(ctx, network, address)
	}
	cfg := &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(pair.Cert, pair.Key))}, NextProtos: []string{protocol}}
	l := tls.NewListener(must(s.net.Host(secureIP).Listen(t.Context(), ":853")), cfg)
	reply := func(wire []byte) []byte {
		q := new(dns.Msg)
		if q.Unpack(wire) == nil {
			for _, m := range answer("tls", q) {
				return must(m.Pack())
			}
		}
		return nil
	}
	var wg sync.WaitGroup
	web := &http.Server{Handler: dohHandler(reply), ErrorLog: log.New(io.Discard, "", 0), ConnState: func(_ net.Conn, state http.ConnState) {
		s.open.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1}[state])
	}}
	web.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, lanesKey{}, s.newLanes())
	}
	wg.Go(func() {
		if protocol != "dot" {
			_ = web.Serve(l)
			return
		}
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			wg.Go(func() { s.serveTLS(c, reply, &wg) })
		}
	})
	t.Cleanup(func() {
		s.net.Close()
		_ = web.Close()
		wg.Wait()
		time.Sleep(time.Minute) // for the handlers
	})
	return s
}

func (s *secure) serveTLS(c net.Conn, reply func([]byte) []byte, wg *sync.WaitGroup) {
	s.open.Add(1)
	defer s.open.Add(-1)
	defer c.Close()
	lanes := s.newLanes()
	var broken atomic.Bool
	for wire, err := readFrame(c); err == nil && !broken.Load(); wire, err = readFrame(c) {
		lanes <- struct{}{}
		wg.Go(func() {
			defer func() { <-lanes }()
			if out := reply(wire); out != nil {
				_, err := c.Write(frame(out))
				broken.Store(err != nil)
			}
		})
	}
}

// lanesKey is the context key of the result of newLanes.
type lanesKey struct{}

// newLanes returns the semaphore for the queries of one connection.
func (s *secure) newLanes() chan struct{} {
	return make(chan struct{}, cmp.Or(s.lanes, math.MaxUint16))
}

func dohHandler(reply func([]byte) []byte) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/moved", http.RedirectHandler("/dns-query", http.StatusTemporaryRedirect))
	mux.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>Welcome</html>") })
	answer := func(w http.ResponseWriter, req *http.Request) {
		wire, _ := io.ReadAll(req.Body)
		lanes := req.Context().Value(lanesKey{}).(chan struct{})
		select {
		case lanes <- struct{}{}:
		case <-req.Context().Done():
			return
		}
		out := reply(wire)
		<-lanes
		switch {
		case req.Header.Get("Content-Type") != dnsMessageType:
			w.WriteHeader(http.StatusUnsupportedMediaType)
		case out == nil:
			<-req.Context().Done()
		default:
			w.Header()["Age"] = []string{req.PathValue("age")}
			_, _ = w.Write(out)
		}
	}
	mux.HandleFunc("POST /dns-query", answer)
	mux.HandleFunc("POST /cached/{age}", answer)
	return mux
}

func (s *secure) recursor(t *testing.T, address string) *Recursor {
	return newRecursor(t, s.network, func(c *Config) { c.CAFile, c.MaxTTL = s.caFile, 0 }, address)
}

func resolve(t *testing.T, r *Recursor, name string) {
	t.Helper()
	if a := r.Ask(t.Context(), query(name, dns.TypeA)); a.Msg == nil || len(a.Msg.Answer) != 1 || a.Msg.Answer[0].Header().Name != name {
		t.Errorf("Ask(%s) = %q, %v; want one record for that name", name, texts(a), a.Err)
	}
}

func TestEncryptedConnectionIsReused(t *testing.T) {
	eachProtocol(t, resolves, func(t *testing.T, s *secure, address string) {
		for i, address := range []string{address, address + "#dns.example"} {
			r := s.recursor(t, address)
			for range 10 {
				resolve(t, r, "x.example.com.")
				time.Sleep(connIdle / 2)
			}
			time.Sleep(connIdle)
			if int(s.conns.Load()) != i+1 || s.open.Load() != 0 {
				t.Errorf("%d connections, %d still open", s.conns.Load(), s.open.Load())
			}
		}
	})
}

// TestEncryptedQueriesOvertake tests that a silent name holds up no other one.
func TestEncryptedQueriesOvertake(t *testing.T) {
	eachProtocol(t, slowly(100*time.Millisecond), func(t *testing.T, s *secure, address string) {
		r := s.recursor(t, address)
		resolve(t, r, "first.example.com.")
		var wg, silent sync.WaitGroup
		defer silent.Wait()
		silent.Go(func() { r.Ask(t.Context(), query("silent.example.com.", dns.TypeA)) })
		synctest.Wait()
		start := time.Now()
		for i := range 20 {
			wg.Go(func() { resolve(t, r, fmt.Sprintf("n%d.example.com.", i)) })
		}
		wg.Wait()
		if since(start) > 190*time.Millisecond || (s.conns.Load() > 1 && !strings.Contains(t.Name(), "http/1.1")) {
			t.Errorf("%v, %d connections", since(start), s.conns.Load())
		}
	})
}

func TestEncryptedConnectionIsReplaced(t *testing.T) {
	eachProtocol(t, slowly(100*time.Millisecond), func(t *testing.T, s *secure, address string) {
		r := s.recursor(t, address)
		reset := func() { s.net.Reset(agentIP, secureIP) }
		resolve(t, r, "first.example.com.")
		reset()
		time.Sleep(time.Second)
		resolve(t, r, "closed-while-idle.example.com.")
		time.AfterFunc(50*time.Millisecond, reset)
		resolve(t, r, "closed-meanwhile.example.com.")
		s.net.Strand(agentIP, secureIP)
		resolve(t, r, "unheard.example.com.")
		start := time.Now()
		resolve(t, r, "last.example.com.")
		if since(start) != 110*time.Millisecond || s.conns.Load() != 4 || s.warnings() != 0 {
			t.Errorf("%v, %d connections, log %v", since(start), s.conns.Load(), s.logs.All())
		}
	})
}

// TestEncryptedSlowName tests that the second connection does not cost a slow name its first reply.
func TestEncryptedSlowName(t *testing.T) {
	eachProtocol(t, slowly(1500*time.Millisecond), func(t *testing.T, s *secure, address string) {
		resolve(t, s.recursor(t, address), "x.example.com.")
	})
}

func TestEncryptedRefusals(t *testing.T) {
	eachProtocol(t, resolves, func(t *testing.T, s *secure, address string) {
		cases := map[string]*Recursor{}
		check := func(cause string, r *Recursor) {
			cases[cause] = r
			for range 20 {
				if a := r.Ask(t.Context(), query("x.example.com.", dns.TypeA)); a.Err == nil || !strings.Contains(a.Err.Error(), cause) {
					t.Fatalf("Ask = %q, %v; want an error with %q", texts(a), a.Err, cause)
				}
			}
			if s.warnings(secureIP+":853", cause) != 1 || s.warnings() != 1 || len(s.log()) > 0 {
				t.Errorf("%s: log %v, in plain text %q", cause, s.logs.All(), s.log())
			}
		}
		check("not other.example", s.recursor(t, address+"#other.example"))
		if n := s.conns.Load(); n != 1 {
			t.Errorf("%d handshakes", n)
		}
		check("unknown authority", newRecursor(t, s.network, nil, address))
		if strings.HasPrefix(address, "https") {
			check("HTTP status 307", s.recursor(t, address+"/moved"))
			check("no reply to the DNS query", s.recursor(t, address+"/page"))
		}
		// A reload adds the authority, and another takes it away from an open connection.
		r := cases["unknown authority"]
		cfg := r.settings.Load().cfg
		for _, cfg.CAFile = range []string{s.caFile, ""} {
			if err := r.Reload(cfg); err != nil {
				t.Fatal(err)
			}
			if a := r.Ask(t.Context(), query("x.example.com.", dns.TypeA)); slices.Equal(texts(a), []string{anA}) != (cfg.CAFile != "") {
				t.Errorf("with the file %q: %q, %v", cfg.CAFile, texts(a), a.Err)
			}
		}
	})
}

func TestEncryptedRelay(t *testing.T) {
	eachProtocol(t, mirror, func(t *testing.T, s *secure, address string) {
		wire := signed(t, true)
		got, err := s.recursor(t, one).PassThrough(t.Context(), routed("x", address).Route, netip.Addr{}, wire, false)
		if err != nil || !bytes.Equal(got, mirrored(wire)) {
			t.Errorf("got %x, %v", got, err)
		}
	})
}

func TestAgeReducesTTLs(t *testing.T) {
	const soa = "example.com. 3600 IN SOA ns. h. 1 2 3 4 300"
	for _, record := range []string{anA, soa} {
		synctest.Test(t, func(t *testing.T) {
			s := startSecure(t, "h2", says(dns.RcodeSuccess, record))
			for age, want := range map[string]uint32{"250": 50, "250,1": 50, "301": 0, "99999999999": 0, "soon": 300, "-1": 300} {
				r := newRecursor(t, s.network, func(c *Config) { c.CAFile = s.caFile }, "https://"+secureIP+":853/cached/"+age)
				a := r.Ask(t.Context(), query("x.example.com.", dns.TypeA))
				if a.Err != nil {
					t.Fatal(a.Err)
				}
				ttl := min(300, slices.Concat(a.Msg.Answer, a.Msg.Ns)[0].Header().Ttl)
				if ttl != want || a.Cache.Left != time.Duration(want)*time.Second {
					t.Errorf("%s with the age %s: TTL %d, cached for %v; want %d", record, age, ttl, a.Cache.Left, want)
				}
			}
		})
	}
}
