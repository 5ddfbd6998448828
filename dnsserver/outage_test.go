package dnsserver

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/test/harness"
	"consul.internal/view"
	"consul.internal/view/datacenters"
)

// federation is a client agent in dc1 with the servers of three datacenters. It lives in a synctest bubble.
type federation struct {
	t       *testing.T
	all     places
	views   *datacenters.Views
	s       *Server
	list    []string
	joining bool
	draw    uint64 // the number from which both paths draw
	metrics *metrics.Registry
	machine harness.Suspender
}

func newFederation(t *testing.T, change func(*Config)) *federation {
	f := &federation{t: t, all: places{"dc1": steady(), "dc2": steady(), "dc3": steady()}, list: []string{"dc1", "dc2", "dc3"}}
	f.views, f.metrics = clientViewBy(t, f.all, f.machine.Clock), metrics.New(metrics.DefaultConfig())
	cfg := DefaultConfig()
	if change != nil {
		change(&cfg)
	}
	var err error
	f.s, err = New(cfg, withStubs(Deps{
		Source: f.views, Logger: zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel)), Shuffle: keepOrder,
		Random: func() uint64 { return f.draw }, Agent: authdns.Agent{Node: "here", ID: "1", Locality: catalog.Locality{Zone: "a"}}, Metrics: f.metrics,
		Datacenters: func(context.Context) roster.List { return roster.List{Known: f.list, Partial: f.joining} },
		Clock:       f.machine.Clock,
	}))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *federation) apply(dc string, changes ...changefeed.Change) {
	f.all[dc].feed.Apply(changefeed.Batch{Index: f.all[dc].dir.Index() + 1, Changes: changes})
	synctest.Wait()
}

// instanceAt returns an instance on a node of its own.
func instanceAt(service, addr string, status catalog.Status) *catalog.Instance {
	node := &catalog.Node{Name: "n-" + strings.NewReplacer(".", "-", ":", "-").Replace(addr), Address: addr}
	return &catalog.Instance{
		Node: node, Service: &catalog.Service{ID: service, Name: service, Port: 80, Weights: catalog.DefaultWeights},
		Checks: []*catalog.Check{{Node: node.Name, CheckID: "c", ServiceID: service, Status: status}},
	}
}

func (f *federation) set(dc string, instances ...*catalog.Instance) {
	for _, i := range instances {
		f.apply(dc, changefeed.Change{Op: changefeed.NodeSet, Node: i.Node}, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
}

func (f *federation) rules(dc string, r *catalog.Resolver) {
	f.apply(dc, changefeed.Change{Op: changefeed.ResolverSet, Resolver: r})
}

// summary returns the response code or the sorted addresses of a reply, and whether it is marked as stale.
func summary(t *testing.T, wire []byte) string {
	t.Helper()
	var m dns.Msg
	if err := m.Unpack(wire); err != nil {
		t.Fatal(err)
	}
	var words []string
	for _, rr := range slices.Concat(m.Answer, m.Extra) {
		if a, is := rr.(*dns.A); is {
			words = append(words, a.A.String())
		}
	}
	slices.Sort(words)
	if len(words) == 0 {
		words = append(words, dns.RcodeToString[m.Rcode])
	}
	if extended(&m) == dns.ExtendedErrorCodeStaleAnswer {
		words = append(words, "stale")
	}
	return strings.Join(words, " ")
}

// want checks that both paths give the wanted answer for A and SRV in any case, and that the fast path does not allocate.
func (f *federation) want(name, want string) {
	f.t.Helper()
	for _, req := range [][]byte{
		pack(f.t, name, dns.TypeA), pack(f.t, name, dns.TypeSRV), pack(f.t, name, dns.TypeAAAA),
		pack(f.t, strings.ToUpper(name), dns.TypeSRV), pack(f.t, strings.ToUpper(name), dns.TypeAAAA),
	} {
		from := client{addr: local}
		f.s.respond(req, make([]byte, udpBuffer), from)
		synctest.Wait()
		if !sameNow(f.t, f.s, req, from) {
			f.t.Fatalf("want %q on the fast path for\n%s", want, unpacked(req))
		}
		synctest.Wait() // the slow path has started lookups that it did not wait for, and their results cause a repack
		if n := fastAllocs(f.t, f.s, req, local); n != 0 {
			f.t.Errorf("%v allocations for\n%s", n, unpacked(req))
		}
	}
	for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV} {
		if got := summary(f.t, f.s.answerFast(pack(f.t, name, qtype), make([]byte, udpBuffer), client{addr: local})); got != want {
			f.t.Errorf("%s %s: got %q, want %q", name, dns.TypeToString[qtype], got, want)
		}
	}
}

// watch asks for a name every 10 ms, and returns the different answers in their order. The fast path is asked first, so that it
// must notice each change by itself. It must agree with the slow path each time, and answer nine queries of ten.
func (f *federation) watch(name string, d time.Duration) string {
	f.t.Helper()
	req, from := pack(f.t, name, dns.TypeA), client{addr: local}
	var seen []string
	asked, slow := 0, 0
	for end := time.Now().Add(d); time.Now().Before(end); asked++ {
		time.Sleep(10*time.Millisecond + time.Microsecond) // never at the instant of a heartbeat
		synctest.Wait()
		f.draw++
		fast := f.s.answerFast(req, make([]byte, udpBuffer), from)
		full := f.s.answerSlow(req, make([]byte, udpBuffer), from)
		if fast == nil && full[3]&rcodeMask != dns.RcodeServerFailure {
			slow++
		}
		if fast != nil && !bytes.Equal(fast, full) {
			f.t.Fatalf("after %q the paths differ:\nfast %s\nfull %s", seen, unpacked(fast), unpacked(full))
		}
		seen = slices.Compact(append(seen, summary(f.t, full)))
	}
	if slow > asked/10 {
		f.t.Errorf("%s: %d of %d queries took the slow path", name, slow, asked)
	}
	return strings.Join(seen, ", ")
}

func (f *federation) wantCourse(name string, d time.Duration, want string) {
	f.t.Helper()
	if got := f.watch(name, d); got != want {
		f.t.Errorf("%s: got the answers %q, want %q", name, got, want)
	}
}

// standby registers the service "pay", which is healthy only in dc2 and dc3, and fails over to them.
func (f *federation) standby() {
	f.set("dc1", instanceAt("pay", "10.1.0.1", catalog.Critical))
	f.set("dc2", instanceAt("pay", "10.2.0.1", catalog.Passing))
	f.set("dc3", instanceAt("pay", "10.3.0.1", catalog.Passing))
	f.rules("dc1", &catalog.Resolver{Service: "pay", Failover: map[string][]catalog.Target{"*": {{Datacenter: "dc2"}, {Datacenter: "dc3"}}}})
	for _, dc := range f.list {
		ask(f.t, f.s, question("pay.service."+dc+".consul.", dns.TypeA), false)
	}
}

// TestFastFailover follows a datacenter from current to stale to lost and back, for each kind of name that has several targets.
func TestFastFailover(t *testing.T) {
	for _, name := range []string{"pay.service.consul.", "pay.service.any.consul."} {
		for how, reach := range map[string]func(*place, bool){
			"cut off":    (*place).reach,
			"leaderless": func(p *place, led bool) { p.leaderless(map[bool]time.Duration{false: time.Hour}[led]) },
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFederation(t, nil)
					f.standby()
					f.want(name, "10.2.0.1")
					reach(f.all["dc2"], false)
					f.wantCourse(name, 4*time.Second, "10.2.0.1, 10.2.0.1 stale")
					f.want(name, "10.2.0.1 stale")
					f.wantCourse(name, 5*time.Second, "10.2.0.1 stale, 10.3.0.1")
					f.want(name, "10.3.0.1")
					f.want("pay.service.dc2.consul.", "10.2.0.1 stale")
					reach(f.all["dc2"], true)
					f.wantCourse(name, 15*time.Second, "10.3.0.1, 10.2.0.1")
					f.set("dc1", instanceAt("pay", "10.1.0.1", catalog.Passing))
					f.wantCourse(name, time.Second, "10.1.0.1")
				})
			})
		}
	}
}

func TestFastRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		f.standby()
		f.rules("dc1", &catalog.Resolver{Service: "old", Redirect: &catalog.Target{Service: "pay", Datacenter: "dc3"}})
		f.want("old.service.consul.", "10.3.0.1")
		f.set("dc3", instanceAt("pay", "10.3.0.2", catalog.Passing))
		f.wantCourse("old.service.consul.", time.Second, "10.3.0.1 10.3.0.2")
		f.rules("dc1", &catalog.Resolver{Service: "old", Redirect: &catalog.Target{Service: "pay"}})
		f.wantCourse("old.service.consul.", time.Second, "10.2.0.1")
	})
}

// TestFastAll checks that "all" notices a name that appears in a datacenter, and a change of the list of datacenters.
func TestFastAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "new.service.all.consul."
		f := newFederation(t, nil)
		f.set("dc3", instanceAt("new", "10.3.0.1", catalog.Passing))
		f.want(name, "10.3.0.1")
		f.wantCourse(name, 3*time.Second, "10.3.0.1")
		f.set("dc2", instanceAt("new", "10.2.0.1", catalog.Passing))
		f.wantCourse(name, time.Second, "10.2.0.1 10.3.0.1")
		f.set("dc1", instanceAt("new", "10.1.0.1", catalog.Passing))
		f.wantCourse(name, time.Second, "10.1.0.1 10.2.0.1 10.3.0.1")
		f.want(name, "10.1.0.1 10.2.0.1 10.3.0.1")

		f.list = f.list[:2]
		time.Sleep(listingLasts)
		f.wantCourse(name, time.Second, "10.1.0.1 10.2.0.1")
		f.joining = true
		time.Sleep(listingLasts)
		f.wantCourse(name, time.Second, "10.1.0.1 10.2.0.1 stale")
	})
}

// TestFastManyDatacenters uses more datacenters than a moment has slots.
func TestFastManyDatacenters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		synctest.Wait() // the own mirror reads f.all when it connects
		for i := 4; i <= stampSlots+6; i++ {
			dc := fmt.Sprint("dc", i)
			f.all[dc], f.list = steady(), append(f.list, dc)
		}
		last := f.list[len(f.list)-1]
		f.set("dc2", instanceAt("new", "10.2.0.1", catalog.Passing))
		f.set(last, instanceAt("new", "10.9.0.1", catalog.Passing))
		f.want("new.service.all.consul.", "10.2.0.1 10.9.0.1")
		f.want("new.service."+last+".consul.", "10.9.0.1")
		f.all[last].reach(false)
		f.wantCourse("new.service."+last+".consul.", 3*time.Second, "10.9.0.1, 10.9.0.1 stale")
	})
}

// TestFastWithoutServers checks that the fast path goes on, and counts its stale answers, while the own servers are gone.
func TestFastWithoutServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name, addresses = "steady.service.consul.", "10.0.0.0 10.0.0.1 10.0.0.2"
		f := newFederation(t, nil)
		f.want(name, addresses)
		f.all["dc1"].reach(false)
		f.wantCourse(name, 3*time.Second, addresses+", "+addresses+" stale")
		f.want(name, addresses+" stale")
		before := f.s.Stats().Stale
		f.s.answerFast(pack(t, name, dns.TypeA), make([]byte, udpBuffer), client{addr: local})
		if got := f.s.Stats().Stale - before; got != 1 {
			t.Errorf("one stale answer was counted %d times", got)
		}
		f.wantCourse("nosuch.service.consul.", time.Second, "SERVFAIL")
		f.all["dc1"].reach(true)
		if got := f.watch(name, 3*time.Second); strings.TrimPrefix(got, addresses+" stale, ") != addresses { // it may reconnect before the first query
			t.Errorf("after the outage: got the answers %q", got)
		}
	})
}

func TestFastMaxStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "pay.service.dc2.consul."
		f := newFederation(t, nil)
		f.standby()
		f.views.SetMaxStale(3456 * time.Millisecond)
		f.all["dc2"].reach(false)
		f.wantCourse(name, 5*time.Second, "10.2.0.1, 10.2.0.1 stale, SERVFAIL")
		c, req := newResponder(f.s), pack(t, name, dns.TypeA)
		c.read([][]byte{req})
		if c.answer(0, req, client{addr: local}) != 0 || c.failedPacks != 0 {
			t.Error("the reader tries to repack a name that fails")
		}
		f.all["dc2"].reach(true)
		if got := f.watch(name, 3*time.Second); strings.TrimPrefix(got, "SERVFAIL, ") != "10.2.0.1" { // it may reconnect before the first query
			t.Errorf("after the outage: got the answers %q", got)
		}
	})
}

// TestRepackDoesNotSkipTargets checks that a repack, which cannot wait, does not pass over a target that is not in memory yet.
func TestRepackDoesNotSkipTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "pay.service.consul."
		f := newFederation(t, nil)
		f.set("dc1", instanceAt("pay", "10.1.0.1", catalog.Passing), instanceAt("spare", "10.1.0.2", catalog.Passing))
		f.set("dc2", instanceAt("pay", "10.2.0.1", catalog.Passing))
		f.rules("dc1", &catalog.Resolver{Service: "pay", Failover: map[string][]catalog.Target{"*": {{Datacenter: "dc2"}, {Service: "spare"}}}})
		f.want(name, "10.1.0.1")
		f.want("spare.service.consul.", "10.1.0.2")
		f.want("steady.service.dc2.consul.", "10.0.0.0 10.0.0.1 10.0.0.2") // opens the session with dc2
		f.set("dc1", instanceAt("pay", "10.1.0.1", catalog.Critical))
		f.wantCourse(name, time.Second, "10.2.0.1")
	})
}

// TestFastOnStaleServer checks the answers of a server that has lost its leader, and then the rights of its token.
func TestFastOnStaleServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var age time.Duration
		src := view.NewLocal("dc1", steady().dir).Aging(func() time.Duration { return age }, steer.StaleAfter).Filtered()
		src.SetFilter(view.Filter{}, nil)
		s, err := New(DefaultConfig(), withStubs(Deps{Source: src, Logger: zap.NewNop(), Shuffle: turned}))
		if err != nil {
			t.Fatal(err)
		}
		f := &federation{t: t, s: s}
		for _, step := range []struct {
			age  time.Duration
			mark string
		}{{0, ""}, {time.Minute, " stale"}, {0, ""}, {time.Minute, " stale"}} {
			age = step.age
			f.want("steady.service.consul.", "10.0.0.0 10.0.0.1 10.0.0.2"+step.mark)
			f.want("nosuch.service.consul.", "NXDOMAIN"+step.mark)
		}
		src.SetFilter(view.Filter{}, view.ErrNoToken)
		f.wantCourse("steady.service.consul.", time.Second, "SERVFAIL")
	})
}
