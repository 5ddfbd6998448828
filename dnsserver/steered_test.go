package dnsserver

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/clientnet"
	"consul.internal/steer"
	"consul.internal/view"
)

// someLocalities puts the address private and some of shapeSubnets into zones.
var someLocalities = map[string]clientnet.Network{
	"10.9.0.0/16": {Zone: "b"}, "10.8.0.0/16": {Zone: "c"}, "10.8.7.64/26": {Zone: "a"}, "2001:db8::/32": {Zone: "b"},
}

// someSteering returns changes that give a service a random policy or drain, and its instances weights, zones and ages.
func someSteering(r *rand.Rand, dir *view.Directory) (changes []changefeed.Change) {
	name := shapeNames[r.IntN(5)]
	one := func(n int) bool { return r.IntN(n) == 0 }
	rules := &catalog.Resolver{Service: name}
	if !one(5) {
		rules.Policy = &catalog.Policy{
			Own: true, Weighted: one(2), Sticky: one(4), Answers: r.IntN(4), SpillBelow: 70 * r.IntN(2),
			Prefer:     []catalog.Nearness{"", catalog.PreferZone}[r.IntN(2)],
			Failover:   [][]string{nil, {"dc2"}, {catalog.Nearest}}[r.IntN(3)],
			Warmup:     time.Duration(r.IntN(2)) * 20 * time.Second,
			MaxStale:   time.Duration(r.IntN(2)) * 5 * time.Second,
			LastResort: []catalog.LastResort{"", catalog.ResortCritical}[r.IntN(2)],

			LastResortBelow: 60 * r.IntN(2),
		}
		if one(3) {
			rules.Policy.Split = []catalog.Leg{{Weight: 2}, {Weight: 1, To: catalog.Target{Datacenter: "dc2"}}}
		}
	}
	if one(3) {
		until := time.Now().Truncate(time.Second).Add(time.Duration(r.IntN(30)) * time.Second)
		rules.Drains = []*catalog.Drain{{ID: "d", Zone: []string{"", "a", "b"}[r.IntN(3)], Until: until}}
	}
	if svc := dir.Service(name); svc != nil {
		for _, old := range svc.Instances {
			i, s := *old, *old.Service
			s.Weights.Passing, s.Locality = 1+r.IntN(9), &catalog.Locality{Zone: []string{"a", "b", "c"}[r.IntN(3)]}
			i.Service, i.HealthySince = &s, time.Now().UnixMilli()-r.Int64N(40000)
			changes = append(changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: &i})
		}
	}
	return append(changes, changefeed.Change{Op: changefeed.ResolverSet, Resolver: rules})
}

// TestSteeredPathsAgree is TestPathsAgree for names with policies and drains, while time passes.
func TestSteeredPathsAgree(t *testing.T) {
	asked, steered := 0, uint64(0)
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 11))
			dir, cfg, draw := manyShapes(r), shapeConfig(r, "127.0.0.1:0"), uint64(0)
			cfg.ClientLocalities = someLocalities
			s, err := New(cfg, withStubs(Deps{
				Source: view.NewLocal("dc1", dir), Logger: zap.NewNop(), Shuffle: keepOrder, Random: func() uint64 { return draw },
				Agent: authdns.Agent{Locality: catalog.Locality{Zone: "a"}},
			}))
			if err != nil {
				t.Fatal(err)
			}
			for n := range 400 {
				if n < 8 || r.IntN(40) == 0 {
					dir.Apply(changefeed.Batch{Index: dir.Index() + 1, Changes: someSteering(r, dir)})
				}
				time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
				draw = r.Uint64()
				var m dns.Msg
				if m.Unpack(shapeQuestion(r)) != nil {
					continue
				}
				if r.IntN(4) > 0 {
					m.Question[0].Name = shapeNames[r.IntN(5)] + []string{".service.consul.", ".SERVICE.conSul."}[r.IntN(2)]
				}
				req, from := wireOf(t, &m), client{addr: []netip.Addr{local, far, private}[r.IntN(3)], tcp: r.IntN(4) == 0}
				samePaths(t, s, req, from)
				before := steeredAnswers(s)
				s.answerFast(req, make([]byte, udpBuffer), from)
				asked, steered = asked+1, steered+steeredAnswers(s)-before
			}
			if t.Failed() || s.Stats().Panics != 0 {
				t.Fatalf("seed %d: %d panics", seed, s.Stats().Panics)
			}
		})
	}
	t.Logf("the fast path gave a steered answer to %d of %d questions", steered, asked)
	if steered < uint64(asked)/20 {
		t.Error("that is too few")
	}
}

func steeredAnswers(s *Server) (n uint64) {
	for i := range s.count.steered.levels {
		n += s.count.steered.levels[i].Load()
	}
	return n
}

func wireOf(t testing.TB, m *dns.Msg) []byte {
	t.Helper()
	b, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// weightedServer returns a server whose service web has a policy, and an instance 10.0.0.N for the Nth weight, from 0.
func weightedServer(t testing.TB, p *catalog.Policy, weights ...int) *Server {
	b := changefeed.Batch{Index: 1, Reset: true}
	for n, weight := range weights {
		i := instanceAt("web", fmt.Sprintf("10.0.%d.%d", n>>8, n&255), catalog.Passing)
		i.Service.Weights.Passing = weight
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
	if p != nil {
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: "web", Policy: p}})
	}
	dir := view.NewDirectory()
	dir.Apply(b)
	dir.SetReady()
	s, err := New(DefaultConfig(), withStubs(Deps{Source: view.NewLocal("dc1", dir), Logger: zap.NewNop()}))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestFastFollowsWeights checks the shares of the fast path's own random draws, and of Sticky over many clients.
func TestFastFollowsWeights(t *testing.T) {
	const rounds = 20000
	weights := []int{70, 20, 9, 1}
	for _, sticky := range []bool{false, true} {
		s := weightedServer(t, &catalog.Policy{Weighted: true, Sticky: sticky}, weights...)
		req, out := wireOf(t, question("web.service.consul.", dns.TypeA)), make([]byte, udpBuffer)
		s.respond(req, out, client{addr: local})
		got := make([]float64, len(weights))
		for n := range rounds {
			reply := s.answerFast(req, out, client{addr: netip.AddrFrom4([4]byte{10, 7, byte(n >> 8), byte(n)}), tcp: true})
			if len(reply) != len(req)+16 {
				t.Fatalf("want one address from the fast path, got %x", reply)
			}
			got[reply[len(reply)-1]]++
		}
		for i, weight := range weights {
			p := float64(weight) / 100
			if math.Abs(got[i]-p*rounds) > 7*math.Sqrt(rounds*p*(1-p)) { // seven standard deviations
				t.Errorf("sticky %v: the weight %d got %v of %d answers", sticky, weight, got[i], rounds)
			}
		}
	}
}

// zoned registers the service "shop" with one instance in each of the zones a, b and c of dc1, and one in dc2.
func (f *federation) zoned(status catalog.Status) {
	for n, name := range []string{"a", "b", "c"} {
		i := instanceAt("shop", fmt.Sprintf("10.1.0.%d", n+1), status)
		i.Service.Locality = &catalog.Locality{Zone: name}
		f.set("dc1", i)
	}
	f.set("dc2", instanceAt("shop", "10.2.0.1", catalog.Passing))
}

// wantMetric checks the values of some series.
func (f *federation) wantMetric(lines ...string) {
	f.t.Helper()
	time.Sleep(time.Minute) // the registry collects at intervals
	got := string(f.metrics.PrometheusText())
	for _, want := range lines {
		if !strings.Contains(got, "\n"+want+"\n") {
			f.t.Errorf("no %q in\n%s", want, got)
		}
	}
}

const shop = "shop.service.consul."

// TestSteeredKinds checks for each kind of steered answer that the fast path gives it without an allocation, and that both paths
// count it for its level.
func TestSteeredKinds(t *testing.T) {
	drain := func(zone string) []*catalog.Drain {
		return []*catalog.Drain{{ID: "d", Zone: zone, Until: time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)}} // a bubble begins in 2000
	}
	toDC2 := []catalog.Leg{{Weight: 0}, {Weight: 1, To: catalog.Target{Datacenter: "dc2"}}}
	const all = "10.1.0.1 10.1.0.2 10.1.0.3"
	for _, c := range []struct {
		name        string
		status      catalog.Status
		policy      *catalog.Policy
		drains      []*catalog.Drain
		want, level string
	}{
		{"weighted", catalog.Passing, &catalog.Policy{Weighted: true, Answers: 3}, nil, all, "datacenter"},
		{"sticky", catalog.Passing, &catalog.Policy{Sticky: true, Answers: 3}, nil, all, "datacenter"},
		{"own zone", catalog.Passing, &catalog.Policy{Prefer: catalog.PreferZone}, nil, "10.1.0.1", "zone"},
		{"split", catalog.Passing, &catalog.Policy{Split: toDC2}, nil, "10.2.0.1", "datacenter"},
		{"failover", catalog.Critical, &catalog.Policy{Failover: []string{catalog.Nearest}}, nil, "10.2.0.1", "failover"},
		{"last resort", catalog.Critical, &catalog.Policy{LastResort: catalog.ResortCritical}, nil, all, "last_resort"},
		{"drain", catalog.Passing, nil, drain("b"), "10.1.0.1 10.1.0.3", "datacenter"},
		{"all drained", catalog.Passing, nil, drain(""), all, "drained"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFederation(t, nil)
				f.zoned(c.status)
				f.rules("dc1", &catalog.Resolver{Service: "shop", Policy: c.policy, Drains: c.drains})
				for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV, dns.TypeAAAA} {
					req := pack(t, shop, qtype)
					f.s.answerSlow(req, make([]byte, udpBuffer), client{addr: local})
					if f.s.answerFast(req, make([]byte, udpBuffer), client{addr: local}) == nil {
						t.Fatalf("type %d is not on the fast path", qtype)
					}
				}
				f.wantMetric(`consul_dns_steered{level="`+c.level+`"} 4`, `consul_dns_steered{level="node"} 0`)
				if c.level == steer.LastResort {
					f.wantMetric(`consul_dns_last_resort{service="shop"} 4`)
				}
				f.want(shop, c.want)
			})
		})
	}
}

// TestFastDrainEnds checks that a drain ends on time on the fast path, also at an agent without servers.
func TestFastDrainEnds(t *testing.T) {
	for _, policy := range []*catalog.Policy{nil, {Answers: 3}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFederation(t, nil)
			f.zoned(catalog.Passing)
			drains := []*catalog.Drain{
				{ID: "1", Zone: "a", Until: time.Now().Add(1500 * time.Millisecond)}, {ID: "2", Zone: "b", Until: time.Now().Add(6 * time.Second)},
			}
			f.rules("dc1", &catalog.Resolver{Service: "shop", Policy: policy, Drains: drains})
			f.wantCourse(shop, 2*time.Second, "10.1.0.3, 10.1.0.1 10.1.0.3")
			f.all["dc1"].reach(false)
			f.wantCourse(shop, 5*time.Second, "10.1.0.1 10.1.0.3, 10.1.0.1 10.1.0.3 stale, 10.1.0.1 10.1.0.2 10.1.0.3 stale")
		})
	}
}

func TestFastEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		f.set("dc1", instanceAt("other", "10.1.0.1", catalog.Passing))
		f.set("dc2", instanceAt("shop", "10.2.0.1", catalog.Passing))
		f.wantCourse(shop, 3*time.Second, "NXDOMAIN")
		policy := &catalog.Policy{Failover: []string{"dc2"}, DefaultFailover: true, Everywhere: true}
		f.rules("dc1", &catalog.Resolver{Service: catalog.AllServices, Policy: policy})
		f.wantCourse(shop, 3*time.Second, "10.2.0.1")
		f.wantNarrowed(map[string]string{"none.service A": "NXDOMAIN"})
		f.apply("dc1", changefeed.Change{Op: changefeed.ResolverGone, Resolver: &catalog.Resolver{Service: catalog.AllServices}})
		f.wantCourse(shop, 3*time.Second, "NXDOMAIN")
	})
}

func TestFastPolicyMaxStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		f.zoned(catalog.Passing)
		f.rules("dc1", &catalog.Resolver{Service: "shop", Policy: &catalog.Policy{Prefer: catalog.PreferZone, MaxStale: 3456 * time.Millisecond}})
		f.want(shop, "10.1.0.1")
		f.all["dc1"].reach(false)
		f.wantCourse(shop, 5*time.Second, "10.1.0.1, 10.1.0.1 stale, SERVFAIL")
	})
}

// TestFastWarmup checks that the fast path follows each step of a warmup, also that of a drained instance.
func TestFastWarmup(t *testing.T) {
	for _, drained := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFederation(t, nil)
			young := instanceAt("shop", "10.1.0.2", catalog.Passing)
			young.HealthySince = time.Now().UnixMilli()
			f.set("dc1", instanceAt("shop", "10.1.0.1", catalog.Passing), young)
			rules := &catalog.Resolver{Service: "shop", Policy: &catalog.Policy{Weighted: true, Warmup: 4 * time.Second}}
			if drained {
				rules.Drains = []*catalog.Drain{{ID: "d", Until: time.Now().Add(time.Hour)}}
			}
			f.rules("dc1", rules)
			if got := f.watch(shop, 5*time.Second); !strings.Contains(got, "10.1.0.2") {
				t.Errorf("the new instance gets no share: %s", got)
			}
		})
	}
}

// TestFastLocalities checks that clients of different localities get their own answers and scopes, also when the policy changes.
func TestFastLocalities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, func(c *Config) { c.ClientLocalities, c.Guard.Rate = someLocalities, 0 })
		f.zoned(catalog.Passing)
		for _, prefer := range []catalog.Nearness{catalog.PreferZone, "", catalog.PreferZone} {
			f.rules("dc1", &catalog.Resolver{Service: "shop", Policy: &catalog.Policy{Prefer: prefer}})
			for _, c := range []struct {
				from         netip.Addr
				subnet, want string
			}{
				{private, "", "10.1.0.2"}, {local, "", "10.1.0.1"}, {private, "0.0.0.0/0", "10.1.0.2"},
				{private, "10.8.1.0/24", "10.1.0.3"}, {local, "2001:db8:1::/56", "10.1.0.2"}, {private, "192.0.2.0/24", "10.1.0.1"},
			} {
				m := question(shop, dns.TypeA).SetEdns0(1232, false)
				if c.subnet != "" {
					m.IsEdns0().Option = []dns.EDNS0{subnet(c.subnet)}
				}
				if prefer == "" {
					c.want = "10.1.0.1 10.1.0.2 10.1.0.3"
				}
				req, from := wireOf(t, m), client{addr: c.from}
				if !samePaths(t, f.s, req, from) {
					t.Fatalf("%+v is not on the fast path", c)
				}
				if got := summary(t, f.s.answerFast(req, make([]byte, udpBuffer), from)); got != c.want {
					t.Errorf("Prefer %q, %+v: got %s", prefer, c, got)
				}
				if n := fastAllocs(t, f.s, req, c.from); n != 0 {
					t.Errorf("%+v: %v allocations", c, n)
				}
			}
		}
	})
}

func TestScopeOfAMappedSubnet(t *testing.T) {
	client := netip.MustParseAddr("10.8.1.0")
	if v4, mapped := scopeOf(24, client, 16, false), scopeOf(120, client, 16, false); v4 != 16 || mapped != 112 {
		t.Errorf("scopes %d and %d", v4, mapped)
	}
}

// TestTruncatedSharesSaySo checks that a client learns to ask again over TCP, although enable_truncate is off.
func TestTruncatedSharesSaySo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, func(c *Config) { c.UDPAnswerLimit = 2 })
		f.zoned(catalog.Passing)
		for _, p := range []*catalog.Policy{nil, {Weighted: true}} {
			f.rules("dc1", &catalog.Resolver{Service: "shop", Policy: p})
			req, from := wireOf(t, question(shop, dns.TypeSRV)), client{addr: local}
			if !samePaths(t, f.s, req, from) {
				t.Fatal("not on the fast path")
			}
			var r dns.Msg
			if err := r.Unpack(f.s.respond(req, make([]byte, udpBuffer), from)); err != nil || len(r.Answer) != 2 || r.Truncated != (p != nil) {
				t.Errorf("with %+v: %v\n%s", p, err, &r)
			}
		}
	})
}

func TestLastResortSeriesAreBounded(t *testing.T) {
	var c steeredCounts
	for n := range 2 * maxLastResorts {
		c.add(fastpath.Label{Service: c.number(fmt.Sprint("s", n))}, 1)
	}
	r := metrics.New(metrics.DefaultConfig())
	c.publish(r)
	got := string(r.PrometheusText())
	if n := strings.Count(got, "\nconsul_dns_last_resort{"); n != maxLastResorts+1 || !strings.Contains(got, `{service="_other"} 256`) {
		t.Errorf("%d series in\n%s", n, got)
	}
}
