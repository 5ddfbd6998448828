package dnsserver

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/agent/usage"
	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/test/harness"
	"consul.internal/view"
)

var benchQuestions = []struct {
	name, question string
	qtype          uint16
}{
	{"A", "web.service.consul.", dns.TypeA},
	{"SRV", "web.service.consul.", dns.TypeSRV},
	{"NXDOMAIN", "nosuch.service.consul.", dns.TypeA},
}

func benchServer(b *testing.B) *Server {
	cfg := DefaultConfig()
	cfg.Addrs = []string{"127.0.0.1:0"}
	s, err := New(cfg, withStubs(Deps{Source: webSource(3), Logger: zap.NewNop()}))
	if err != nil {
		b.Fatal(err)
	}
	return s
}

// BenchmarkRespond measures queries without the network: for 3 records, for 3 records
// with addresses, and for none.
func BenchmarkRespond(b *testing.B) {
	for _, q := range benchQuestions {
		b.Run(q.name, func(b *testing.B) {
			s := benchServer(b)
			req, err := question(q.question, q.qtype).Pack()
			if err != nil {
				b.Fatal(err)
			}
			out := make([]byte, udpBuffer)
			b.ReportAllocs()
			for b.Loop() {
				if s.respond(req, out, client{addr: local}) == nil {
					b.Fatal("no reply")
				}
			}
		})
	}
}

// BenchmarkFast measures a query of a batch on the fast path, without the network.
func BenchmarkFast(b *testing.B) {
	for _, q := range benchQuestions {
		b.Run(q.name, func(b *testing.B) {
			s := benchServer(b)
			req, err := question(q.question, q.qtype).Pack()
			if err != nil {
				b.Fatal(err)
			}
			for range 2 { // the first answer prepares the fast path
				s.respond(req, make([]byte, udpBuffer), client{addr: local})
			}
			benchBatches(b, s, req)
		})
	}
}

// BenchmarkRecording is BenchmarkRespond for a client on another machine, with each value of record_lookups.
func BenchmarkRecording(b *testing.B) {
	for _, mode := range []lookups.Mode{"absent", lookups.Agents, lookups.Addresses} {
		b.Run(string(mode), func(b *testing.B) {
			s := benchServer(b)
			s.deps.Lookups = usage.NewTable(mode)
			if s.deps.Lookups.SetOwn(slices.Repeat([]netip.Addr{netip.MustParseAddr("10.0.0.1")}, 4)); mode == "absent" {
				s.deps.Lookups = nil
			}
			req, err := question("web.service.consul.", dns.TypeA).Pack()
			if err != nil {
				b.Fatal(err)
			}
			out, from := make([]byte, udpBuffer), client{addr: netip.MustParseAddr("10.0.0.2"), tcp: true}
			b.ReportAllocs()
			for b.Loop() {
				s.respond(req, out, from)
			}
		})
	}
}

// BenchmarkSteered is BenchmarkFast for address queries with and without a traffic policy.
func BenchmarkSteered(b *testing.B) {
	for _, n := range []int{3, 500} {
		for _, c := range []struct {
			name   string
			policy *catalog.Policy
		}{
			{"plain", nil}, {"weighted", &catalog.Policy{Weighted: true}},
			{"zone", &catalog.Policy{Prefer: catalog.PreferZone}}, {"sticky", &catalog.Policy{Sticky: true}},
		} {
			b.Run(fmt.Sprintf("%s/%d", c.name, n), func(b *testing.B) {
				weights := make([]int, n)
				for i := range weights {
					weights[i] = 1 + i%10
				}
				s := weightedServer(b, c.policy, weights...)
				req, err := question("web.service.consul.", dns.TypeA).Pack()
				if err != nil {
					b.Fatal(err)
				}
				s.respond(req, make([]byte, udpBuffer), client{addr: local})
				b.ResetTimer()
				benchBatches(b, s, req)
			})
		}
	}
}

// benchBatches answers one query b.N times on the fast path.
func benchBatches(b *testing.B, s *Server, req []byte) {
	c := newResponder(s)
	msgs, bufs := make([][]byte, batch), make([][]byte, batch)
	for i := range msgs {
		bufs[i] = make([]byte, udpBuffer)
	}
	b.ReportAllocs()
	for n := 0; n < b.N; n += batch {
		for i := range msgs {
			msgs[i] = bufs[i][:copy(bufs[i], req)]
		}
		c.read(msgs)
		for i := range msgs {
			if c.answer(i, bufs[i], client{addr: local}) == 0 {
				b.Fatal("it took the full path")
			}
		}
		c.tally.flush(s, c.now, len(msgs))
	}
}

// BenchmarkUDP measures one query after the other over loopback.
func BenchmarkUDP(b *testing.B) {
	for _, q := range benchQuestions {
		b.Run(q.name, func(b *testing.B) {
			s := benchServer(b)
			if err := s.Open(b.Context()); err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			c, err := net.Dial("udp", s.Addrs()[0].String())
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			req, err := question(q.question, q.qtype).Pack()
			if err != nil {
				b.Fatal(err)
			}
			in := make([]byte, 512)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Write(req); err != nil {
					b.Fatal(err)
				}
				if _, err := c.Read(in); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkRepack measures what a changed name costs its next query.
func BenchmarkRepack(b *testing.B) {
	s := benchServer(b)
	req, err := question("web.service.consul.", dns.TypeA).Pack()
	if err != nil {
		b.Fatal(err)
	}
	out := make([]byte, udpBuffer)
	s.respond(req, out, client{addr: local})
	b.ReportAllocs()
	for b.Loop() {
		s.fast.versions.Changed("", uint8(view.KindService), "web")
		if s.answerFast(req, out, client{addr: local}) == nil {
			b.Fatal("no reply")
		}
	}
}

// BenchmarkUncached measures outside names that are asked once, with an upstream on loopback that allocates nothing.
func BenchmarkUncached(b *testing.B) {
	ask := uncached(b)
	b.ReportAllocs()
	for b.Loop() {
		ask()
	}
}

// TestUncachedAllocations guards the CPU of an uncached name, a fifth of which goes to its garbage.
func TestUncachedAllocations(t *testing.T) {
	if harness.Race || runtime.GOOS != "linux" {
		t.Skip("the race detector empties pools, and only Linux uses sockets again")
	}
	if n := testing.AllocsPerRun(200, uncached(t)); n > 77 {
		t.Errorf("an uncached name takes %v allocations", n)
	}
}

// uncached returns a function that asks a server for a new outside name.
func uncached(t testing.TB) func() {
	up, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		const record = "\xc0\x0c\x00\x01\x00\x01\x00\x00\x0e\x10\x00\x04\xc0\x00\x02\x01" // the question's name, 3600 IN A 192.0.2.1
		buf := make([]byte, udpBuffer)
		for n, from, err := up.ReadFromUDPAddrPort(buf); err == nil; n, from, err = up.ReadFromUDPAddrPort(buf) {
			buf[2], buf[7], buf[11] = buf[2]|flagQR>>8, 1, 0 // a reply with one answer in place of the OPT record
			_, _ = up.WriteToUDPAddrPort(append(buf[:n-plainOPT], record...), from)
		}
	})
	cfg := DefaultConfig()
	cfg.Recursion.Upstreams = recursors(up.LocalAddr().(*net.UDPAddr).AddrPort())
	s, err := New(cfg, withStubs(Deps{Source: webSource(1), Logger: zap.NewNop()}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = s.Close(), up.Close()
		wg.Wait()
	})
	req, err := question("0000000000.outside.example.", dns.TypeA).SetEdns0(1232, false).Pack()
	if err != nil {
		t.Fatal(err)
	}
	out, n := make([]byte, udpBuffer), int64(1e9)
	return func() {
		n++
		strconv.AppendInt(req[:headerLen+1], n, 10)
		if resp := s.respond(req, out, client{addr: local}); len(resp) < headerLen || resp[7] != 1 {
			t.Fatalf("the reply has no answer: %x", resp)
		}
	}
}
