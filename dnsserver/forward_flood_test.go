package dnsserver

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/udp"
	"consul.internal/model/catalog"
	"consul.internal/test/harness"
)

// behindResolver returns a server whose recursor answers at once, except for names with "silent" in them.
func behindResolver(t *testing.T) *Server {
	var wg sync.WaitGroup
	dial := func(_ context.Context, network, _ string) (net.Conn, error) {
		if network != "udp" {
			return nil, net.ErrClosed
		}
		mine, theirs := net.Pipe()
		wg.Go(func() {
			buf := make([]byte, 128)
			for n, err := theirs.Read(buf); err == nil; n, err = theirs.Read(buf) {
				q := new(dns.Msg)
				if q.Unpack(buf[:n]) != nil || strings.Contains(catalog.Fold(q.Question[0].Name), "silent") {
					continue
				}
				m := new(dns.Msg).SetReply(q)
				m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: 1}, A: []byte{192, 0, 2, 1}}}
				if wire, err := m.Pack(); err == nil {
					_, _ = theirs.Write(wire)
				}
			}
		})
		return mine, nil
	}
	cfg := DefaultConfig()
	cfg.Recursion.Upstreams = recursors(netip.MustParseAddrPort("10.0.0.53:53"))
	cfg.Limits.UDPInFlight = 512
	s, err := New(cfg, withStubs(Deps{Source: webSource(1), Logger: zap.NewNop(), Dial: dial}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		wg.Wait()
	})
	return s
}

// inbox takes the replies to UDP queries. It drops those for which it has no room.
type inbox chan *dns.Msg

func (in inbox) Write(reply []byte, _ *udp.LocalAddr, _ netip.AddrPort) error {
	m := new(dns.Msg)
	err := m.Unpack(reply)
	select {
	case in <- m:
	default:
	}
	return err
}

// TestFloodOfSilentNames checks G13. One client asks for 2,000 silent names a second, while another asks for healthy names and
// for those of the catalog, all on the slow path.
func TestFloodOfSilentNames(t *testing.T) {
	for _, format := range []string{"n%d.silent.test.", "www.silent%d.test."} {
		synctest.Test(t, func(t *testing.T) {
			s := behindResolver(t)
			send := func(in inbox, client, name string) {
				query := frame(t, question(name, dns.TypeA))[lengthLen:]
				s.enqueueUDP(in, netip.MustParseAddrPort(client), udp.LocalAddr{}, query, time.Now())
			}
			in, before := make(inbox, 1), runtime.NumGoroutine()
			shares := s.live.Load().cfg.Recursion.Shares
			for round := range harness.Size(60, 400) {
				for _, name := range []string{fmt.Sprintf("n%d.healthy.test.", round), "wEb.service.consul."} {
					send(in, "10.0.0.2:1053", name)
					synctest.Wait()
					if len(in) == 0 || len((<-in).Answer) != 1 {
						t.Fatalf("%s has no immediate answer in round %d", name, round)
					}
				}
				for i := range 100 {
					send(nil, "10.0.0.1:1053", fmt.Sprintf(format, 100*round+i))
				}
				time.Sleep(50 * time.Millisecond)
				// A query has a goroutine, its lookup has one, and so has the recursor of this test.
				if n := runtime.NumGoroutine() - before; n > 4*shares.PerClient {
					t.Fatalf("%d goroutines in round %d", n, round)
				}
			}
			time.Sleep(time.Minute)
			if st := s.Stats(); st.Dropped != 0 || st.Late != 0 || st.Recursion.InFlight != 0 || s.queue.Active() != 0 {
				t.Errorf("%d queries are left; %+v", s.queue.Active(), st)
			}
		})
	}
}

// TestSilentNamesOverTCP checks that queries that wait for a recursor do not hold up the others of their connection.
func TestSilentNamesOverTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := behindResolver(t)
		mine, theirs := net.Pipe()
		defer mine.Close()
		s.queries.Go(func() { s.serveConn(fromLoopback{theirs}) })
		var all []byte
		for i := range 3 * maxPipelined {
			all = append(all, frame(t, question(fmt.Sprintf("n%d.silent.test.", i), dns.TypeA))...)
		}
		start := time.Now()
		s.queries.Go(func() { _, _ = mine.Write(append(all, frame(t, question("www.healthy.test.", dns.TypeA))...)) })
		if r, err := readFrame(mine); err != nil || len(r.Answer) != 1 || time.Since(start) != 0 {
			t.Errorf("after %v: %v, %v", time.Since(start), r, err)
		}
	})
}

type fromLoopback struct{ net.Conn }

func (fromLoopback) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1053}
}
