package dnsserver

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// hosted returns an instance of "shop" on a node with that many entries of metadata. Without addr it has the node's address.
func hosted(node string, number, entries int, addr string, port int) *catalog.Instance {
	n := &catalog.Node{Name: node, Address: fmt.Sprintf("10.0.%d.%d", number>>8, number&255), Meta: map[string]string{}}
	for k := range entries {
		n.Meta[fmt.Sprint("k", k)] = fmt.Sprint(number)
	}
	s := &catalog.Service{ID: fmt.Sprint("shop", port), Name: "shop", Address: addr, Port: port, Weights: catalog.DefaultWeights}
	return &catalog.Instance{Node: n, Service: s}
}

// containers returns instances that share nodes and addresses in each way.
func containers() []*catalog.Instance {
	return []*catalog.Instance{
		hosted("a", 1, 2, "172.17.0.2", 1), hosted("B.rack", 2, 3, "172.17.0.2", 2), hosted("bare", 3, 0, "2001:db8::1", 3),
		hosted("a", 1, 2, "", 4), hosted("a", 1, 2, "", 5), hosted("c.rack", 4, 1, "2001:db8::2", 6),
		hosted("büro 1", 5, 2, "", 7), hosted("B.rack", 2, 3, "2001:db8::2", 8),
	}
}

func serverOf(t *testing.T, cfg Config, shuffle func(int, func(i, j int)), instances []*catalog.Instance) *Server {
	b := changefeed.Batch{Index: 1, Reset: true}
	for _, i := range instances {
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.NodeSet, Node: i.Node},
			changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
	dir := view.NewDirectory()
	dir.Apply(b)
	dir.SetReady()
	s, err := New(cfg, withStubs(Deps{Source: view.NewLocal("dc1", dir), Logger: zap.NewNop(), Shuffle: shuffle}))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// wantFast checks that the fast path gives the slow path's reply without EDNS, over TCP, and for each size in a range.
// It also checks some of these for allocations.
func wantFast(t *testing.T, s *Server, name string, qtype uint16, from, to, step int) {
	t.Helper()
	check := func(m *dns.Msg, tcp, allocs bool) {
		t.Helper()
		req := wireOf(t, m)
		if !samePaths(t, s, req, client{addr: local, tcp: tcp}) || t.Failed() {
			t.Fatalf("want the slow path's reply on the fast path, TCP %v, for\n%v", tcp, m)
		}
		if allocs && fastAllocs(t, s, req, local) != 0 {
			t.Errorf("allocations for\n%v", m)
		}
	}
	check(question(name, qtype), false, true)
	check(question(name, qtype), true, false)
	for size := from; size <= to; size += step {
		check(question(name, qtype).SetEdns0(uint16(size), false), false, size == from || size == to)
	}
}

// TestFastContainers checks the answers for instances with their own addresses, shared addresses and shared nodes.
func TestFastContainers(t *testing.T) {
	for _, shuffle := range []func(int, func(i, j int)){keepOrder, turned} {
		for _, n := range []int{1, 2, 4, 8} {
			cfg := DefaultConfig()
			cfg.UDPAnswerLimit, cfg.ARecordLimit = 8/n, n%8/2
			s := serverOf(t, cfg, shuffle, containers()[:n])
			for _, name := range []string{shop, "sHop.service.Consul.", "Shop.service.dc1.consuL.", "_shop._tcp.service.dC1.consul."} {
				wantFast(t, s, name, dns.TypeSRV, 512, 512+n*n*8, 1)
				wantFast(t, s, name, dns.TypeA, 512, 512, 1)
				wantFast(t, s, name, dns.TypeAAAA, 512, 512, 1)
			}
		}
	}
}

// TestFastSteeredContainers is TestFastContainers for steered names and for several datacenters.
func TestFastSteeredContainers(t *testing.T) {
	split := []catalog.Leg{{Weight: 2}, {Weight: 1, To: catalog.Target{Datacenter: "dc2"}}}
	drains := []*catalog.Drain{{ID: "d", Zone: "b", Until: time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)}} // a bubble begins in 2000
	for name, c := range map[string]struct {
		rules catalog.Resolver
		name  string
	}{
		"weighted": {catalog.Resolver{Policy: &catalog.Policy{Weighted: true}}, shop},
		"split":    {catalog.Resolver{Policy: &catalog.Policy{Split: split}}, "shop.SERVICE.dc1.Consul."},
		"drain":    {catalog.Resolver{Drains: drains}, "Shop.service.CONSUL."},
		"failover": {catalog.Resolver{Failover: map[string][]catalog.Target{"*": {{Datacenter: "dc2"}}}}, shop},
		"all":      {catalog.Resolver{}, "shop.service.All.consul."},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFederation(t, nil)
				f.set("dc2", containers()...)
				if name != "failover" {
					own := containers()
					own[1].Service.Locality = &catalog.Locality{Zone: "b"}
					f.set("dc1", own...)
				}
				c.rules.Service = "shop"
				f.rules("dc1", &c.rules)
				f.s.respond(pack(t, c.name, dns.TypeA), make([]byte, udpBuffer), client{addr: local})
				synctest.Wait()
				wantFast(t, f.s, c.name, dns.TypeSRV, 512, 1800, 1)
				wantFast(t, f.s, c.name, dns.TypeA, 512, 512, 1)
				wantFast(t, f.s, c.name, dns.TypeAAAA, 512, 512, 1)
			})
		})
	}
}

// TestFastTargetOnOtherNode checks that TXT records follow the instance's node, also if its address is the name of another one.
func TestFastTargetOnOtherNode(t *testing.T) {
	for _, shuffle := range []func(int, func(i, j int)){keepOrder, turned} {
		s := serverOf(t, DefaultConfig(), shuffle, append(containers(),
			hosted("0bare", 6, 0, "a.node.dc1.consul", 9), hosted("z", 7, 1, "c.rack.node.consul", 10)))
		wantFast(t, s, shop, dns.TypeSRV, 512, 1232, 1)
	}
}

// TestFastManyContainers checks replies that exceed the range of compression pointers, authdns.MaxExtra, or any message.
func TestFastManyContainers(t *testing.T) {
	for _, c := range []struct{ instances, entries int }{{200, 2}, {400, 2}, {120, 40}, {1200, 1}} {
		var instances []*catalog.Instance
		for i := range c.instances {
			addr := []string{fmt.Sprintf("172.17.%d.%d", i>>8, i&255), ""}[i%7/5]
			instances = append(instances, hosted(fmt.Sprintf("n%d.r%d", i/2, i/50), i/2, c.entries, addr, 1+i))
		}
		s := serverOf(t, DefaultConfig(), turned, instances)
		for _, qtype := range []uint16{dns.TypeSRV, dns.TypeA} {
			wantFast(t, s, "shop.service.Consul.", qtype, 512, 4096, 896)
		}
	}
}

// TestFastSharedAddressChances checks that an address comes first as often as its number of instances says.
func TestFastSharedAddressChances(t *testing.T) {
	const rounds = 20000
	s := serverOf(t, DefaultConfig(), nil, containers())
	req, out := wireOf(t, question(shop, dns.TypeA)), make([]byte, udpBuffer)
	s.respond(req, out, client{addr: local})
	got := map[byte]float64{}
	for range rounds {
		reply := s.answerFast(req, out, client{addr: local})
		if len(reply) != len(req)+3*16 {
			t.Fatalf("want three addresses from the fast path, got %x", reply)
		}
		got[reply[len(req)+15]]++
	}
	for last, p := range map[byte]float64{1: 0.4, 2: 0.4, 5: 0.2} {
		if math.Abs(got[last]-p*rounds) > 7*math.Sqrt(rounds*p*(1-p)) { // seven standard deviations
			t.Errorf("the address that ends in %d came first in %v of %d answers", last, got[last], rounds)
		}
	}
}

// TestAllWithAnswerLimitIsNotPacked checks that the fast path does not repeat one choice of instances for all replies.
func TestAllWithAnswerLimitIsNotPacked(t *testing.T) {
	for _, limit := range []string{"1", "2"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFederation(t, nil)
			instances := containers()
			instances[0].Service.Meta = map[string]string{"dns-answer-limit": limit}
			f.set("dc1", instances...)
			if samePaths(t, f.s, pack(t, "shop.service.all.consul.", dns.TypeA), client{addr: local}) {
				t.Errorf("the answer with the limit %s is on the fast path", limit)
			}
		})
	}
}
