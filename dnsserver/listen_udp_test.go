package dnsserver

import (
	"context"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/view"
)

// TestWildcard checks that replies come from the address that the query was sent to, on
// both paths and for sockets with many addresses: connected client sockets accept no
// others.
func TestWildcard(t *testing.T) {
	for listen, ask := range map[string][]string{ // each listener serves both address families
		"0.0.0.0:0": {"127.0.0.1", "127.0.0.2", "127.1.2.3", "::1"},
		"[::]:0":    {"127.0.0.1", "127.0.0.2", "::1"},
	} {
		t.Run(listen, func(t *testing.T) {
			if l, err := net.Listen("tcp6", "[::1]:0"); err == nil {
				_ = l.Close() // only to see whether it works
			} else if listen == "[::]:0" {
				harness.Unavailable(t, "this machine has no IPv6: %v", err)
			} else {
				ask = ask[:3]
			}
			s, addr := opened(t, webSource(3), func(c *Config) { c.Addrs = []string{listen} })
			port := netip.MustParseAddrPort(addr).Port()
			for _, host := range ask {
				to := net.JoinHostPort(host, strconv.Itoa(int(port)))
				// The second reply to the first name comes from the fast path; the
				// other name always takes the slow path.
				for _, name := range []string{"web.service.consul.", "web.service.consul.", "wEb.sErvice.cOnsul."} {
					c := &dns.Client{Timeout: 2 * time.Second}
					r, _, err := c.Exchange(question(name, dns.TypeSRV), to)
					if err != nil || len(r.Answer) != 3 {
						t.Errorf("%s at %s: %v %v", name, to, r, err)
					}
				}
				c := &dns.Client{Net: "tcp", Timeout: 10 * time.Second}
				if r, _, err := c.Exchange(question("web.service.consul.", dns.TypeSRV), to); err != nil || len(r.Answer) != 3 {
					t.Errorf("%s over TCP: %v %v", to, r, err)
				}
			}
			if s.Stats().Panics != 0 {
				t.Error("panics")
			}
		})
	}
}

// TestTCPNotStarved checks that TCP queries are answered, however many UDP queries are
// in progress or waiting.
func TestTCPNotStarved(t *testing.T) {
	const most = 2
	src, gate, entered := webSource(1), make(chan struct{}), make(chan struct{}, most)
	var held atomic.Int32
	src.fails = func(ctx context.Context) (view.State, error) {
		if view.IsNoWait(ctx) {
			return view.State{}, view.ErrWouldWait
		}
		if held.Add(1) <= most {
			entered <- struct{}{}
			<-gate
		}
		return view.State{}, nil
	}
	s, addr := opened(t, src, func(c *Config) { c.Limits.UDPInFlight, c.Limits.UDPBurst = most, 0 })
	udp, err := net.Dial("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	b := frame(t, question("web.service.consul.", dns.TypeA))
	for range 4 * most {
		if _, err := udp.Write(b[2:]); err != nil {
			t.Fatal(err)
		}
	}
	for range most {
		<-entered
	}
	for late := time.Now().Add(10 * time.Second); s.Stats().Dropped < 2*most && time.Now().Before(late); {
		runtime.Gosched() // until all have been read; after the TCP query they would get its packed answer
	}
	c := &dns.Client{Net: "tcp", Timeout: 10 * time.Second}
	if r, _, err := c.Exchange(question("web.service.consul.", dns.TypeA), addr); err != nil || len(r.Answer) != 1 {
		t.Errorf("TCP: %v %v", r, err)
	}
	close(gate)
	in := make([]byte, 512)
	_ = udp.SetReadDeadline(time.Now().Add(10 * time.Second))
	for i := range 2 * most { // those in progress, and the latest ones
		if _, err := udp.Read(in); err != nil {
			t.Fatalf("reply %d: %v", i, err)
		}
	}
	if got := s.Stats().Dropped; got != 2*most {
		t.Errorf("%d dropped", got)
	}
}
