package authdns_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/model/roster"
)

func inZone(name string, i *catalog.Instance) *catalog.Instance {
	i.Node.Locality = &catalog.Locality{Zone: name}
	return i
}

// steeredZone returns the zone of an agent in zone a of dc1. All datacenters have the policy for web; drains are by datacenter.
func steeredZone(p *catalog.Policy, drains map[string]catalog.Drain, change func(*authdns.Options)) *authdns.Zone {
	rules := func(dc string) []*catalog.Resolver {
		web := &catalog.Resolver{Service: "web", Policy: p, Subsets: map[string]catalog.Subset{"v2": {Filter: "Service.Meta.version == 2"}}}
		if d, ok := drains[dc]; ok {
			d.Until = time.Now().Add(time.Hour)
			web.Drains = []*catalog.Drain{&d}
		}
		api := &catalog.Resolver{Service: "api", Policy: &catalog.Policy{Own: true, Split: []catalog.Leg{
			{Weight: 1}, {Weight: 1, To: catalog.Target{Service: "ext"}},
		}}}
		return []*catalog.Resolver{web, api, redirect("old", "web", "", "")}
	}
	heavy := func(i *catalog.Instance) { i.Service.Weights.Passing = 56 }
	src := planet{
		"dc1": ruled("dc1", rules("dc1"),
			with(inZone("a", version(inst("a1", "10.1.0.1", "web", "", 80), "1")), heavy),
			inZone("a", version(inst("a2", "10.1.0.2", "web", "", 80), "2")),
			inZone("b", version(inst("b1", "10.1.0.3", "web", "", 80), "1")),
			inZone("b", version(inst("b2", "10.1.0.4", "web", "", 80, catalog.Critical), "3")),
			inst("p1", "10.1.0.5", "api", "", 80), inst("p2", "10.1.0.6", "ext", "www.example.com", 80)),
		"dc2": ruled("dc2", rules("dc2"), version(inst("x1", "10.2.0.1", "web", "", 81), "3"), inst("x2", "2001:db8::2", "web", "", 81)),
		"dc3": ruled("dc3", rules("dc3"), inst("y1", "10.3.0.1", "web", "", 82)),
		"dc4": nil,
	}
	opt := options()
	opt.Agent = authdns.Agent{Node: "a2", ID: "id", Locality: catalog.Locality{Zone: "a"}}
	opt.Datacenters = roster.Of("dc1", "dc3", "dc2")
	opt.Random = rand.New(rand.NewPCG(1, 2)).Uint64
	if change != nil {
		change(&opt)
	}
	return authdns.New(opt, src, keepOrder)
}

// replies asks often, and returns each different reply with its frequency, rounded to 5 percent.
func replies(t *testing.T, z *authdns.Zone, question string, client netip.Addr) string {
	const asks = 4000
	name, qtype, _ := strings.Cut(question, " ")
	counts := map[string]int{}
	for n := 0; n < asks && (n < asks/20 || len(counts) > 1); n++ {
		r := z.AnswerTo(t.Context(), z.Parse(name+".consul."), dns.StringToType[cmp.Or(qtype, "A")], client)
		var data []string
		for _, rr := range r.Answer {
			data = append(data, strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
		slices.Sort(data)
		counts[cmp.Or(strings.Join(data, ","), dns.RcodeToString[r.Rcode])]++
	}
	var out []string
	for _, reply := range slices.Sorted(maps.Keys(counts)) {
		if len(counts) > 1 {
			reply += fmt.Sprintf("=%d", (counts[reply]*20+asks/2)/asks*5)
		}
		out = append(out, reply)
	}
	return strings.Join(out, " ")
}

func TestSteeredAnswers(t *testing.T) {
	type policy = catalog.Policy
	type drains = map[string]catalog.Drain
	const home = "10.1.0.1,10.1.0.2,10.1.0.3"
	to := func(rest catalog.Target) *policy {
		return &policy{Split: []catalog.Leg{{Weight: 90}, {Weight: 10, To: rest}}}
	}
	toDC2, standby := to(catalog.Target{Datacenter: "dc2"}), &policy{Failover: []string{"dc1", "dc2"}}
	for _, tt := range []struct {
		policy         *policy
		drains         drains
		question, want string
	}{
		{&policy{Weighted: true}, nil, "web.service", "10.1.0.1=80 10.1.0.2=10 10.1.0.3=10"},
		{&policy{Weighted: true}, nil, "old.service", "10.1.0.1=80 10.1.0.2=10 10.1.0.3=10"},
		{&policy{Weighted: true}, nil, "web.service.all", home + ",10.2.0.1,10.3.0.1"},
		{&policy{Answers: 2}, nil, "v1.web.service", "10.1.0.1,10.1.0.3"},
		{&policy{Prefer: "node"}, nil, "web.service", "10.1.0.2"},
		{&policy{Prefer: "node"}, nil, "v1.web.service", "10.1.0.1"},
		{&policy{Prefer: "zone"}, nil, "web.service", "10.1.0.1,10.1.0.2"},
		{&policy{Prefer: "zone"}, nil, "web.service SRV", "1 65535 80 a1.node.dc1.consul.,1 8192 80 a2.node.dc1.consul."},
		{&policy{Prefer: "zone"}, nil, "web.service TXT", `"version=1","version=2"`},

		{toDC2, nil, "web.service", home + "=90 10.2.0.1=10"},
		{toDC2, nil, "web.service AAAA", "2001:db8::2"},
		{toDC2, nil, "web.service.dc1", home},
		{toDC2, nil, "v2.web.service", "10.1.0.2"},
		{toDC2, nil, "v3.web.service SRV", "1 65535 81 x1.node.dc2.consul."},
		{toDC2, drains{"dc2": {}}, "web.service", home},
		{to(catalog.Target{Datacenter: "dc4"}), nil, "web.service", home},
		{to(catalog.Target{Subset: "v2"}), nil, "web.service", home + "=90 10.1.0.2=10"},
		{to(catalog.Target{Service: "api"}), nil, "web.service", home + "=90 10.1.0.5=5 www.example.com.=5"},
		{to(catalog.Target{Service: "old"}), nil, "web.service", home}, // leads back
		{&policy{Split: []catalog.Leg{{Weight: 1, To: catalog.Target{Subset: "deleted"}}}}, nil, "web.service", home},
		{&policy{Split: []catalog.Leg{{Weight: 1, To: catalog.Target{Datacenter: "dc4"}}}}, nil, "web.service", "SERVFAIL"},

		{standby, nil, "web.service AAAA", "NOERROR"},
		{standby, nil, "v3.web.service", "10.2.0.1"},
		{standby, nil, "v3.web.service.dc1", "NXDOMAIN"},
		{&policy{Failover: []string{"dc2"}, DefaultFailover: true}, nil, "v3.web.service", "NXDOMAIN"},
		{&policy{Failover: []string{"dc4"}}, nil, "v3.web.service", "SERVFAIL"},
		{&policy{Failover: []string{"dc4"}, LastResort: "critical"}, nil, "v3.web.service", "10.1.0.4"},
		{&policy{Failover: []string{"nearest"}, SpillBelow: 100}, nil, "web.service", home + "=75 10.3.0.1=25"},

		{nil, drains{"dc1": {Zone: "a"}}, "web.service", "10.1.0.3"},
		{nil, drains{"dc1": {Zone: "a"}}, "web.service.dc1 SRV", "1 7 80 b1.node.dc1.consul."},
		{nil, drains{"dc1": {Zone: "a"}}, "_web._tcp PTR", `web\ on\ b1._web._tcp.consul.`},
		{nil, drains{"dc1": {Zone: "a"}}, "v2.web.service", "10.1.0.2"},
		{nil, drains{"dc1": {}}, "web.service", home},
		{nil, drains{"dc1": {}}, "web.service.any", "10.3.0.1"},
		{nil, drains{"dc1": {}, "dc3": {}}, "web.service.all", "10.2.0.1"},
		{standby, drains{"dc1": {}}, "web.service", "10.2.0.1"},
		{standby, drains{"dc1": {}}, "web.service.dc1", home},
		{standby, drains{"dc1": {}, "dc2": {}}, "web.service", home},
	} {
		if got := replies(t, steeredZone(tt.policy, tt.drains, nil), tt.question, netip.Addr{}); got != tt.want {
			t.Errorf("%s with %+v and %v:\ngot  %s\nwant %s", tt.question, tt.policy, tt.drains, got, tt.want)
		}
	}
}

// TestPolicyOfTheTarget checks that no name gets around the policy of the service that it leads to.
func TestPolicyOfTheTarget(t *testing.T) {
	all := &catalog.Policy{Failover: []string{"dc1", "dc3"}, DefaultFailover: true}
	to := func(dc string) catalog.Target { return catalog.Target{Service: "db", Datacenter: dc} }
	for _, tt := range []struct {
		db   catalog.Policy
		want string
	}{
		{catalog.Policy{MaxStale: 5 * time.Second}, "SERVFAIL"},
		{catalog.Policy{MaxStale: 5 * time.Second, Failover: []string{"dc3"}}, "10.3.0.1"},
	} {
		for _, dc := range []string{"dc2", "dc4"} { // too old, and never known
			tt.db.Own = true
			db := &catalog.Resolver{Service: "db", Policy: &tt.db}
			split := *all
			split.Own, split.Split = true, []catalog.Leg{{Weight: 1, To: to(dc)}}
			z := authdns.New(options(), planet{
				"dc1": ruled("dc1", []*catalog.Resolver{
					db, {Service: "alias", Redirect: new(to(dc)), Policy: all}, {Service: "split", Policy: &split},
					{Service: "standby", Failover: map[string][]catalog.Target{"*": {to("dc2")}}},
				}, inst("d1", "10.1.0.1", "db", "", 1)),
				"dc2": ruled("dc2", []*catalog.Resolver{db}, inst("d2", "10.2.0.1", "db", "", 1)).
					Aging(func() time.Duration { return time.Minute }, time.Second),
				"dc3": ruled("dc3", []*catalog.Resolver{db}, inst("d3", "10.3.0.1", "db", "", 1)),
				"dc4": nil,
			}, keepOrder)
			for name, want := range map[string]string{"alias": tt.want, "split": tt.want, "standby": "SERVFAIL"} {
				if got := replies(t, z, name+".service", netip.Addr{}); got != want {
					t.Errorf("%s to %s with %+v: %s, want %s", name, dc, tt.db, got, want)
				}
			}
		}
	}
}

func TestSteeringMeetsOptions(t *testing.T) {
	near := func(o *authdns.Options) {
		o.ARecordLimit = 1
		o.Near = func() func(string) (float64, bool) {
			return func(node string) (float64, bool) { return 1, node == "b1" }
		}
	}
	if got := replies(t, steeredZone(&catalog.Policy{Failover: []string{"dc2"}}, nil, near), "web.service", netip.Addr{}); got != "10.1.0.3" {
		t.Errorf("with sort = near and a_record_limit = 1: %s", got)
	}
	z := steeredZone(&catalog.Policy{Prefer: "node"}, map[string]catalog.Drain{"dc1": {Zone: "b"}}, func(o *authdns.Options) { o.NoPolicies = true })
	if got := replies(t, z, "web.service", netip.Addr{}); got != "10.1.0.1,10.1.0.2" {
		t.Errorf("without policies: %s", got)
	}
}

func TestDrainEndsByTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := steeredZone(nil, map[string]catalog.Drain{"dc1": {Zone: "a"}}, nil)
		ask := func() authdns.Reply { return z.Answer(t.Context(), z.Parse("web.service.consul."), dns.TypeA) }
		r := ask()
		if len(r.Answer) != 1 || time.Until(r.Until) != time.Hour {
			t.Errorf("until %v: %s", r.Until, lines(r))
		}
		time.Sleep(time.Hour)
		if r = ask(); len(r.Answer) != 3 || !r.Until.IsZero() {
			t.Errorf("until %v: %s", r.Until, lines(r))
		}
	})
}

func TestClientLocalities(t *testing.T) {
	z := steeredZone(&catalog.Policy{Prefer: "node"}, nil, func(o *authdns.Options) {
		o.ClientLocalities = map[string]clientnet.Network{
			"10.8.0.0/16": {Zone: "b"}, "10.8.128.0/24": {Zone: "a"}, "fd00:8::/32": {Zone: "b"},
		}
	})
	for _, tt := range []struct {
		client, want string
		scope        int
	}{
		{"10.8.1.1", "10.1.0.3", 17}, // the scope leaves out the network inside
		{"10.8.128.9", "10.1.0.1,10.1.0.2", 24},
		{"fd00:8::1", "10.1.0.3", 32},
		{"10.9.0.1", "10.1.0.2", 16},
		{"192.0.2.1", "10.1.0.2", 1},
	} {
		client := netip.MustParseAddr(tt.client)
		scope := z.Networks().Scope(client)
		if got := replies(t, z, "web.service", client); got != tt.want || scope != tt.scope {
			t.Errorf("%s: %s with scope %d, want %s with %d", client, got, scope, tt.want, tt.scope)
		}
	}
	for network, want := range map[string]string{"10.0.0.1": "not a network", "10.0.0.1/8": "write 10.0.0.0/8", "10.0.0.0/8": "needs a region"} {
		if err := clientnet.Check([]clientnet.Network{{CIDR: network}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", network, err, want)
		}
	}
}

func TestStickyKnowsLoopbackClientsByTheAgent(t *testing.T) {
	byAgent, byClient := map[string]bool{}, map[string]bool{}
	for n := range byte(12) {
		z := steeredZone(&catalog.Policy{Sticky: true}, nil, func(o *authdns.Options) { o.Agent.ID = fmt.Sprint("agent", n) })
		ask := func(a, d byte) string {
			return lines(z.AnswerTo(t.Context(), z.Parse("web.service.consul."), dns.TypeA, netip.AddrFrom4([4]byte{a, 0, 0, d})))
		}
		for d := range byte(12) {
			if ask(127, d) != ask(127, 1) {
				t.Fatalf("two loopback clients of agent %d get different instances", n)
			}
			byClient[fmt.Sprint(d, ask(10, d))] = true
		}
		byAgent[ask(127, 1)] = true
	}
	if len(byAgent) < 2 || len(byClient) != 12 {
		t.Errorf("12 agents choose %d instances for loopback; 12 other clients have %d replies", len(byAgent), len(byClient))
	}
}
