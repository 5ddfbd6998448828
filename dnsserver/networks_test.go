package dnsserver

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/recurse"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/clientnet"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

// someHomes gives the address private a home in dc2, and some of shapeSubnets WAN addresses.
func someHomes() map[string]clientnet.Network {
	return map[string]clientnet.Network{"10.9.0.0/16": {Datacenter: "dc2", Zone: "b"}, "10.8.0.0/16": {WAN: true}}
}

// wantFor checks the fast path's answer and scope for a client subnet.
func (f *federation) wantFor(network, name, want string, scope uint8) {
	f.t.Helper()
	m := question(name, dns.TypeA).SetEdns0(1232, false)
	m.IsEdns0().Option = []dns.EDNS0{subnet(network)}
	req, from := wireOf(f.t, m), client{addr: local}
	f.s.respond(req, make([]byte, udpBuffer), from)
	synctest.Wait()
	if !sameNow(f.t, f.s, req, from) {
		f.t.Fatalf("%s for %s is not on the fast path", name, network)
	}
	wire := f.s.answerFast(req, make([]byte, udpBuffer), from)
	if err := m.Unpack(wire); err != nil {
		f.t.Fatal(err)
	}
	if got, bits := summary(f.t, wire), recurse.SubnetOf(m.IsEdns0()).SourceScope; got != want || bits != scope {
		f.t.Errorf("%s for %s: %q with scope %d, want %q with %d", name, network, got, bits, want, scope)
	}
	synctest.Wait()
	if n := fastAllocs(f.t, f.s, req, local); n != 0 {
		f.t.Errorf("%s for %s: %v allocations", name, network, n)
	}
}

func TestHomeOnFastPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const visitor, outsider, other = "10.9.1.0/24", "10.8.1.0/24", "10.64.0.0/24"
		f := newFederation(t, func(c *Config) { c.TranslateWANAddrs = true })
		for n, dc := range f.list {
			i := instanceAt("shop", fmt.Sprintf("10.%d.0.1", n+1), catalog.Passing)
			i.Node.TaggedAddresses = map[string]string{catalog.TaggedWAN: fmt.Sprint("192.0.2.", n+1)}
			f.set(dc, i, instanceAt("only-"+dc, fmt.Sprintf("10.%d.0.2", n+1), catalog.Passing))
		}
		f.wantFor(visitor, shop, "10.1.0.1", 0)
		list := &changefeed.Document{Zones: &dnszone.List{Clients: clientnet.Listed(someHomes())}}
		f.apply("dc1", changefeed.Change{Op: changefeed.DocumentSet, Document: list})
		time.Sleep(time.Second)
		f.wantFor(visitor, shop, "10.2.0.1", 16)
		f.wantFor(outsider, shop, "192.0.2.1", 16)
		f.wantFor(other, shop, "10.1.0.1", 10)
		f.wantFor(visitor, "shop.service.dc1.consul.", "192.0.2.1", 16)
		f.wantFor(visitor, "shop.service.dc2.consul.", "10.2.0.1", 16)
		f.wantFor(other, "only-dc2.service.consul.", "NXDOMAIN", 10)
		f.wantFor(visitor, "only-dc2.service.consul.", "10.2.0.2", 16)
		f.wantFor(visitor, "only-dc1.service.dc1.consul.", "10.1.0.2", 16)
		f.wantFor(visitor, "only-dc1.service.consul.", "NXDOMAIN", 16)

		e, err := NewDirect(f.s).Assuming(Assumption{Client: private}).Explain(t.Context(), shop, "A", local)
		if err != nil || e.Datacenter != "dc2" || len(e.Instances) != 1 || !e.Instances[0].Given || e.Views[0].Datacenter != "dc2" {
			t.Errorf("explained as %+v, %v", e, err)
		}
		f.apply("dc1", changefeed.Change{Op: changefeed.DocumentGone, Document: list})
		time.Sleep(time.Second)
		f.wantFor(visitor, shop, "10.1.0.1", 0)
	})
}

// TestHomeThatWasNeverReached checks that the rules of the agent's datacenter lead past it.
func TestHomeThatWasNeverReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, func(c *Config) { c.ClientLocalities = someHomes() })
		f.all["dc2"].reach(false)
		f.set("dc1", instanceAt("shop", "10.1.0.1", catalog.Passing))
		ask(t, f.s, question(shop, dns.TypeA), false)
		if r, _ := askAs(t, f.s, question(shop, dns.TypeA), private.String(), false); r.Rcode != dns.RcodeServerFailure {
			t.Errorf("without failover: %v", r)
		}
		f.rules("dc1", &catalog.Resolver{Service: "shop", Policy: &catalog.Policy{Own: true, Failover: []string{"dc1"}}})
		if r, _ := askAs(t, f.s, question(shop, dns.TypeA), private.String(), false); len(r.Answer) != 1 {
			t.Errorf("with failover: %v", r)
		}
	})
}

// BenchmarkHome compares an answer for another home, among 200 networks, with a plain one of an agent without networks. The two
// take turns, and the results are medians. "udp" includes the client's work, and "memory" has no sockets.
func BenchmarkHome(b *testing.B) {
	const batches = 20
	networks := map[string]clientnet.Network{"127.0.0.0/8": {Datacenter: "dc2"}}
	for n := range 199 {
		networks[fmt.Sprintf("10.%d.0.0/20", n)] = clientnet.Network{Datacenter: fmt.Sprint("site", n)}
	}
	req := pack(b, "web.service.consul.", dns.TypeA)
	for _, way := range []string{"udp", "memory"} {
		b.Run(way, func(b *testing.B) {
			var sides [2]func()
			for i, list := range []map[string]clientnet.Network{nil, networks} {
				cfg := DefaultConfig()
				cfg.Addrs, cfg.ClientLocalities = []string{"127.0.0.1:0"}, list
				s, err := New(cfg, withStubs(Deps{Source: clientView(b, places{"dc1": steady(), "dc2": steady()}), Logger: zap.NewNop()}))
				if err != nil {
					b.Fatal(err)
				}
				if err := s.Open(b.Context()); err != nil {
					b.Fatal(err)
				}
				defer s.Close()
				sides[i] = batchInMemory(s, req)
				if way == "udp" {
					sides[i] = batchOverUDP(b, s.Addrs()[0], req)
				}
			}
			results := map[string][]float64{}
			for b.Loop() {
				var took [2]float64
				for i, ask := range sides {
					began := time.Now()
					for range batches {
						ask()
					}
					took[i] = float64(time.Since(began)) / (batches * batch)
				}
				for unit, v := range map[string]float64{"ns/plain": took[0], "ns/home": took[1], "home/plain": took[1] / took[0]} {
					results[unit] = append(results[unit], v)
				}
			}
			for unit, all := range results {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2], unit)
			}
		})
	}
}

func batchInMemory(s *Server, req []byte) func() {
	c, msgs, buf := newResponder(s), slices.Repeat([][]byte{req}, batch), make([]byte, udpBuffer)
	return func() {
		c.read(msgs)
		for i := range msgs {
			copy(buf, req)
			if c.answer(i, buf, client{addr: local}) == 0 {
				s.answerSlow(req, buf, client{addr: local})
			}
		}
		c.tally.flush(s, c.now, batch)
	}
}

func batchOverUDP(b *testing.B, to netip.AddrPort, req []byte) func() {
	c, err := net.Dial("udp", to.String())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { c.Close() })
	buf := make([]byte, udpBuffer)
	return func() {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second)) // the connection is open
		for range batch {
			if _, err := c.Write(req); err != nil {
				b.Fatal(err)
			}
		}
		for range batch {
			if _, err := c.Read(buf); err != nil || buf[3]&rcodeMask != dns.RcodeSuccess {
				b.Fatalf("response code %d, %v", buf[3]&rcodeMask, err)
			}
		}
	}
}

// TestHomeRecordBeatsCachedAnswer asks for a name that falls through to the recursors everywhere but in the client's home.
func TestHomeRecordBeatsCachedAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResolving(t, func(c *Config) { c.ClientLocalities = someHomes() })
		z := zones.New(t, "outside.example.", dnszone.Settings{FallThrough: true}, "set@dc2 one.x.outside.example A 10.2.0.1")
		s.dir.Apply(changefeed.Batch{Index: 2, Changes: zones.Feed(z)})
		req, want := pack(t, "one.x.outside.example.", dns.TypeA), map[netip.Addr]string{local: "192.0.2.1", private: "10.2.0.1"}
		for _, from := range []netip.Addr{local, local, private, private, local} {
			if got := summary(t, s.respond(req, make([]byte, udpBuffer), client{addr: from})); got != want[from] {
				t.Errorf("%s gets %s", from, got)
			}
		}
	})
}
