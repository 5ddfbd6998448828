package dnsserver

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/goleak"

	"consul.internal/internal/fault"
	"consul.internal/test/harness"
	"consul.internal/view"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func opened(t testing.TB, src *testSource, change func(*Config)) (*Server, string) {
	t.Helper()
	s := newServer(t, src, change)
	if err := s.Open(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s, s.Addrs()[0].String()
}

func TestServe(t *testing.T) {
	s, _ := opened(t, webSource(3), func(c *Config) { c.Addrs = []string{"127.0.0.1:0", "127.0.0.2:0"} })
	if len(s.Addrs()) != 2 {
		t.Fatalf("addresses %v", s.Addrs())
	}
	for _, a := range s.Addrs() {
		for _, network := range []string{"udp", "tcp"} {
			c := &dns.Client{Net: network}
			r, _, err := c.Exchange(question("wEb.service.consul.", dns.TypeSRV), a.String())
			if err != nil {
				t.Errorf("query to %s over %s failed: %v", a, network, err)
				continue
			}
			if len(r.Answer) != 3 || len(r.Extra) != 3 || !r.Authoritative || r.Question[0].Name != "wEb.service.consul." {
				t.Errorf("reply from %s over %s = %v, want 3 authoritative answers, 3 additional records and the question's case",
					a, network, r)
			}
		}
	}
	st := s.Stats()
	if st.UDP != 2 || st.TCP != 2 || st.Rcodes[dns.RcodeSuccess] != 4 {
		t.Errorf("Stats() = %+v, want 2 UDP and 2 TCP queries, all NOERROR", st)
	}
}

func TestAddressInUse(t *testing.T) {
	_, addr := opened(t, webSource(1), nil)
	s := newServer(t, webSource(1), func(c *Config) { c.Addrs = []string{"127.0.0.1:0", addr} })
	err := s.Open(t.Context())
	if !errors.Is(err, syscall.EADDRINUSE) || !errors.Is(err, fault.Conflict) {
		t.Fatalf("got %v", err)
	}
	for _, want := range []string{addr, "ports.dns", "address already in use"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not say %q", err, want)
		}
	}
	if len(s.Addrs()) != 0 {
		t.Error("an address was kept")
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// TestUDPInUse checks that a used UDP port is reported before the server starts.
func TestUDPInUse(t *testing.T) {
	u := harness.Good(net.ListenPacket("udp4", "127.0.0.1:"+harness.Port(t)))(t)
	defer u.Close()
	s := newServer(t, webSource(1), func(c *Config) { c.Addrs = []string{u.LocalAddr().String()} })
	err := s.Open(t.Context())
	if cerr := s.Close(); cerr != nil {
		t.Error(cerr)
	}
	if !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), "over UDP") {
		t.Errorf("got %v", err)
	}
}

func frame(t testing.TB, m *dns.Msg) []byte {
	b, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...)
}

func readFrame(r io.Reader) (*dns.Msg, error) {
	var length [2]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.BigEndian.Uint16(length[:]))
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	m := new(dns.Msg)
	return m, m.Unpack(b)
}

// TestPipelining checks that all queries sent at once are answered, even if the last
// one arrives in pieces.
func TestPipelining(t *testing.T) {
	_, addr := opened(t, webSource(3), nil)
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const n = 300
	var all []byte
	for i := range n {
		m := question("web.service.consul.", dns.TypeA)
		m.Id = uint16(i)
		all = append(all, frame(t, m)...)
	}
	if _, err := c.Write(all[:len(all)-5]); err != nil {
		t.Fatal(err)
	}
	answered := map[uint16]bool{}
	for i := range n {
		if i == n-1 {
			if _, err := c.Write(all[len(all)-5:]); err != nil {
				t.Fatal(err)
			}
		}
		m, err := readFrame(c)
		if err != nil || len(m.Answer) != 3 || answered[m.Id] || m.Id >= n {
			t.Fatalf("reply %d: %v %v", i, m, err)
		}
		answered[m.Id] = true
	}
}

// TestPipelinedQueriesDoNotWait checks that queries on one connection are answered in
// parallel, up to a limit, on either path (RFC 7766, section 7).
func TestPipelinedQueriesDoNotWait(t *testing.T) {
	src := webSource(3)
	entered, gate := make(chan struct{}, 10*maxPipelined), make(chan struct{})
	src.nodes = func() {
		entered <- struct{}{}
		<-gate
	}
	free := sync.OnceFunc(func() { close(gate) })
	_, addr := opened(t, src, func(c *Config) { c.Limits.QueryTimeout = time.Hour })
	t.Cleanup(free) // runs before the server closes
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ask := func(id uint16, name string) {
		t.Helper()
		m := question(name, dns.TypeA)
		m.Id = id
		if _, err := c.Write(frame(t, m)); err != nil {
			t.Fatal(err)
		}
	}
	for id := range uint16(maxPipelined - 1) {
		ask(id, "node-aa.node.consul.")
	}
	for id := range uint16(10) {
		ask(1000+id, "web.service.consul.")
		if m, err := readFrame(c); err != nil || m.Id != 1000+id || len(m.Answer) != 3 {
			t.Fatalf("a query behind slow ones: %v %v", m, err)
		}
	}
	for id := range uint16(10) { // more than are answered at once
		ask(maxPipelined+id, "node-aa.node.consul.")
	}
	for range maxPipelined {
		<-entered
	}
	if len(entered) > 0 {
		t.Errorf("%d queries more than %d are answered at a time", len(entered), maxPipelined)
	}
	free()
	for range maxPipelined - 1 + 10 {
		if _, err := readFrame(c); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTCPBadFrames(t *testing.T) {
	_, addr := opened(t, webSource(1), nil)
	for name, b := range map[string][]byte{
		"nothing in it": {0, 0},
		"too short":     {0, 5, 1, 2, 3, 4, 5},
		"too long":      {0xFF, 0xFF},
	} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write(b); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Errorf("%s: answered", name)
		}
		c.Close()
	}
}

func TestTCPIdle(t *testing.T) {
	_, addr := opened(t, webSource(1), func(c *Config) { c.Limits.TCPIdle = 20 * time.Millisecond })
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("a silent connection: %v", err)
	}
}

func TestTCPLimit(t *testing.T) {
	s, addr := opened(t, webSource(1), func(c *Config) { c.Limits.TCPConnsPerAddr = 1 })
	first, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if _, err := first.Write(frame(t, question("web.service.consul.", dns.TypeA))); err != nil {
		t.Fatal(err)
	}
	if _, err := readFrame(first); err != nil {
		t.Fatal(err)
	}
	second, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if _, err := second.Read(make([]byte, 1)); err == nil {
		t.Error("the second connection was served")
	}
	if err := s.Close(); err != nil { // the count is complete after the close
		t.Error(err)
	}
	if got := s.Stats().RefusedConns; got != 1 {
		t.Errorf("%d refused", got)
	}
}

// arrivals is a listener with connections from the test.
type arrivals chan net.Conn

func (a arrivals) Accept() (net.Conn, error) {
	if c, ok := <-a; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (a arrivals) Close() error { return nil }

func (a arrivals) Addr() net.Addr { return &net.TCPAddr{} }

// come returns a new connection from an address.
func (a arrivals) come(t testing.TB, addr string) net.Conn {
	far, near := net.Pipe()
	t.Cleanup(func() { _ = far.Close() })
	a <- arrived{near, &net.TCPAddr{IP: net.ParseIP(addr), Port: 1}}
	return far
}

type arrived struct {
	net.Conn
	from net.Addr
}

func (a arrived) RemoteAddr() net.Addr { return a.from }

// TestIdleConnectionsGiveWay checks that a new connection is served at once, however
// many are idle, and that no connection with an open query is closed for it.
func TestIdleConnectionsGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := webSource(1)
		gate := make(chan struct{})
		src.nodes = func() { <-gate }
		s := newServer(t, src, func(c *Config) { c.Limits.QueryTimeout = time.Hour })
		limits := s.live.Load().cfg.Limits
		in := make(arrivals)
		s.readers.Go(func() { s.serveTCP(s.limited(in, &s.live.Load().cfg)) })
		send := func(c net.Conn, name string) {
			t.Helper()
			if _, err := c.Write(frame(t, question(name, dns.TypeA))); err != nil {
				t.Fatal(err)
			}
		}
		working := in.come(t, "192.0.2.1")
		send(working, "node-aa.node.consul.")
		for i := 1; i < limits.TCPConns; i++ {
			in.come(t, fmt.Sprintf("192.0.2.%d", 1+i%(limits.TCPConns/limits.TCPConnsPerAddr)))
		}
		synctest.Wait()
		began := time.Now()
		for i := range 2 * limits.TCPConnsPerAddr {
			c := in.come(t, fmt.Sprintf("198.51.100.%d", 1+i%4))
			send(c, "web.service.consul.")
			if m, err := readFrame(c); err != nil || len(m.Answer) != 1 {
				t.Fatalf("newcomer %d: %v %v", i, m, err)
			}
		}
		if d := time.Since(began); d > 0 {
			t.Errorf("the newcomers waited for %v", d)
		}
		close(gate)
		if m, err := readFrame(working); err != nil || len(m.Answer) != 1 {
			t.Errorf("the one that was at work: %v %v", m, err)
		}
		close(in)
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if n := s.Stats().RefusedConns; n > 0 {
			t.Errorf("%d refused", n)
		}
	})
}

// held returns a source that answers only after free is called.
func held(n int) (src *testSource, entered chan struct{}, free func()) {
	src = webSource(1)
	entered = make(chan struct{}, n)
	gate := make(chan struct{})
	src.fails = func(ctx context.Context) (view.State, error) {
		if view.IsNoWait(ctx) {
			return view.State{}, view.ErrWouldWait
		}
		entered <- struct{}{}
		<-gate
		return view.State{}, nil
	}
	return src, entered, sync.OnceFunc(func() { close(gate) })
}

// TestDropAndDrain checks that queries above the limit are dropped and counted, and
// that a closing server answers those in progress.
func TestDropAndDrain(t *testing.T) {
	src, entered, free := held(2)
	s := newServer(t, src, func(c *Config) { c.Limits.UDPInFlight, c.Limits.UDPBurst = 1, 0 })
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	addr := s.Addrs()[0].String()
	udp, err := net.Dial("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	tcp, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	b := frame(t, question("web.service.consul.", dns.TypeA))
	if _, err := tcp.Write(b); err != nil {
		t.Fatal(err)
	}
	<-entered
	if _, err := udp.Write(b[2:]); err != nil {
		t.Fatal(err)
	}
	<-entered
	for range 2 { // the second query replaces the first, which waits
		if _, err := udp.Write(b[2:]); err != nil {
			t.Fatal(err)
		}
	}
	closed := make(chan error)
	go func() { closed <- s.Close() }()
	_ = udp.SetReadDeadline(time.Now().Add(10 * time.Second))
	_ = tcp.SetReadDeadline(time.Now().Add(10 * time.Second))
	// Close reads what has arrived before it waits for queries in progress.
	s.readers.Wait()
	if got := s.Stats().Dropped; got != 1 {
		t.Errorf("%d dropped", got)
	}
	free()
	if m, err := readFrame(tcp); err != nil || len(m.Answer) != 1 {
		t.Errorf("TCP: %v %v", m, err)
	}
	in := make([]byte, 512)
	if n, err := udp.Read(in); err != nil || n < headerLen {
		t.Errorf("UDP: %d %v", n, err)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
	if err := s.Close(); err != nil {
		t.Errorf("closing again: %v", err)
	}
}

// TestCloseByForce checks that a source which answers only when its context ends delays
// Close by the drain timeout at most.
func TestCloseByForce(t *testing.T) {
	src := webSource(1)
	entered := make(chan struct{}, 1)
	src.fails = func(ctx context.Context) (view.State, error) {
		if view.IsNoWait(ctx) {
			return view.State{}, view.ErrWouldWait
		}
		entered <- struct{}{}
		<-ctx.Done()
		return view.State{}, context.Cause(ctx)
	}
	s := newServer(t, src, func(c *Config) {
		c.Limits.DrainTimeout = 10 * time.Millisecond
		c.Limits.QueryTimeout = time.Hour
	})
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("udp", s.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write(frame(t, question("web.service.consul.", dns.TypeA))[2:]); err != nil {
		t.Fatal(err)
	}
	<-entered
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestOpenTwice(t *testing.T) {
	s, _ := opened(t, webSource(1), nil)
	if err := s.Open(t.Context()); !errors.Is(err, fault.Conflict) {
		t.Errorf("got %v", err)
	}
	closed := newServer(t, webSource(1), nil)
	if err := closed.Close(); err != nil {
		t.Error(err)
	}
	if err := closed.Open(t.Context()); !errors.Is(err, fault.Conflict) {
		t.Errorf("open after close: %v", err)
	}
}

func TestIPv6(t *testing.T) {
	s := newServer(t, webSource(1), func(c *Config) { c.Addrs = []string{"[::1]:0"} })
	err := s.Open(t.Context())
	if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) {
		harness.Unavailable(t, "this machine has no IPv6 loopback")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if a := s.Addrs()[0]; a.Addr() != netip.IPv6Loopback() {
		t.Errorf("address %v", a)
	}
	r, err := dns.Exchange(question("web.service.consul.", dns.TypeA), s.Addrs()[0].String())
	if err != nil || len(r.Answer) != 1 {
		t.Errorf("Exchange = %v, %v; want one record", r, err)
	}
}
