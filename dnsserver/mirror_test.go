package dnsserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/roster"
	"consul.internal/view"
	"consul.internal/view/datacenters"
)

// place has the servers of one datacenter, as agents of other datacenters see them.
type place struct {
	dir  *view.Directory
	feed *view.Feed

	mu       sync.Mutex
	cut      bool
	age      time.Duration // time since the leader's last message
	sessions []view.Session
	asks     map[view.Subject]int // subscriptions, less those that ended
}

// newPlace returns the servers of a datacenter with random content.
func newPlace(r *rand.Rand) *place {
	p := &place{dir: view.NewDirectory(), asks: map[view.Subject]int{}}
	p.feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
		Origin:    func() (string, uint64) { return "cluster", 1 },
		LeaderAge: func() time.Duration { p.mu.Lock(); defer p.mu.Unlock(); return p.age },
	}, p.dir)
	b := shapes(r)
	b.Reset = false
	p.feed.Apply(b)
	p.dir.SetReady()
	return p
}

// change adds, removes or changes an instance.
func (p *place) change(r *rand.Rand) {
	svc := p.dir.Service(catalog.Fold(shapeNames[r.IntN(len(shapeNames))]))
	if svc == nil || len(svc.Instances) == 0 {
		return
	}
	if r.IntN(8) == 0 {
		c := changefeed.Change{Op: changefeed.ResolverGone, Resolver: &catalog.Resolver{Service: svc.Name}}
		if rules := someRules(r, svc.Name); rules != nil {
			c = changefeed.Change{Op: changefeed.ResolverSet, Resolver: rules}
		}
		p.feed.Apply(changefeed.Batch{Index: p.dir.Index() + 1, Changes: []changefeed.Change{c}})
		return
	}
	i := *svc.Instances[r.IntN(len(svc.Instances))]
	i.Checks = []*catalog.Check{{Node: i.Node.Name, CheckID: "c", Status: []catalog.Status{catalog.Passing, catalog.Critical}[r.IntN(2)]}}
	op := changefeed.InstanceSet
	if r.IntN(6) == 0 {
		op = changefeed.InstanceGone
	}
	p.feed.Apply(changefeed.Batch{Index: p.dir.Index() + 1, Changes: []changefeed.Change{{Op: op, Instance: &i}}})
}

// reach cuts the servers off or restores the connection.
func (p *place) reach(yes bool) {
	p.mu.Lock()
	p.cut = !yes
	all := p.sessions
	if p.cut {
		p.sessions = nil
	}
	p.mu.Unlock()
	if !yes {
		for _, s := range all {
			_ = s.Close() // never fails
		}
	}
}

func (p *place) leaderless(age time.Duration) { p.mu.Lock(); p.age = age; p.mu.Unlock() }

func (p *place) follows(s view.Subject) bool { p.mu.Lock(); defer p.mu.Unlock(); return p.asks[s] > 0 }

// watched is a session that counts its subscriptions.
type watched struct {
	view.Session
	p *place
}

func (w watched) Send(a view.Ask) error {
	w.p.mu.Lock()
	if a.Stop {
		w.p.asks[a.Subject]--
	} else {
		w.p.asks[a.Subject]++
	}
	w.p.mu.Unlock()
	return w.Session.Send(a)
}

// places has the servers of several datacenters by name.
type places map[string]*place

// Session implements view.Source.
func (all places) Session(ctx context.Context, dc string) (view.Session, error) {
	p := all[dc]
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cut {
		return nil, fault.Newf(fault.Unavailable, "the servers of %s are cut off", dc)
	}
	s, err := p.feed.Session(ctx)
	if err != nil {
		return nil, err
	}
	p.sessions = append(p.sessions, s)
	return watched{s, p}, nil
}

func (all places) decide(_ context.Context, dc string) (roster.Verdict, error) {
	return roster.List{Known: slices.Collect(maps.Keys(all))}.Decide(dc), nil
}

// clientView returns the view of a client agent in dc1 that knows dc2.
func clientView(t testing.TB, all places) *datacenters.Views {
	t.Helper()
	return clientViewBy(t, all, nil)
}

func clientViewBy(t testing.TB, all places, clock boottime.Clock) *datacenters.Views {
	t.Helper()
	budget := view.NewBudget(view.DefaultBudgetConfig())
	log := zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel))
	cfg := view.DefaultMirrorConfig("dc1")
	cfg.Zones = true
	own, err := view.NewMirror(cfg, view.MirrorDeps{Source: all, Budget: budget, Logger: log, Clock: clock, Refused: keepRefusal})
	if err != nil {
		t.Fatal(err)
	}
	if err := own.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	w, err := datacenters.New(datacenters.Config{Datacenter: "dc1", Mirror: view.RemoteMirrorConfig}, datacenters.Deps{
		Own: own, Source: all, Budget: budget, Logger: log,
		Decide: all.decide, Refused: keepRefusal, Clock: clock,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, c := range []interface{ Close() error }{w, own} {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return w
}

// sameNow is samePaths for views that change with time: time passes while the slow path
// waits for servers, and never on the fast path.
func sameNow(t *testing.T, s *Server, req []byte, from client) bool {
	t.Helper()
	s.respond(req, make([]byte, udpBuffer), from) // prepares the fast path
	synctest.Wait()
	before := bytes.Clone(s.handle(req, make([]byte, udpBuffer), from))
	fast := s.answerFast(req, make([]byte, udpBuffer), from)
	if fast == nil {
		return false
	}
	synctest.Wait()
	after := s.handle(req, make([]byte, udpBuffer), from)
	if !bytes.Equal(fast, before) && !bytes.Equal(fast, after) {
		t.Errorf("question %x\n%v\nfast %v\nfull %v", req, unpacked(req), unpacked(fast), unpacked(before))
	}
	return true
}

// TestPathsAgreeFollowing checks that both paths give equal replies on a client agent,
// for its own and another datacenter: while names change, while servers are lost or
// have no leader, and once they are back.
func TestPathsAgreeFollowing(t *testing.T) {
	answered, asked, stale := 0, 0, uint64(0)
	for seed := range uint64(24) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 9))
			all := places{"dc1": newPlace(r), "dc2": newPlace(r)}
			deps := withStubs(Deps{Source: clientView(t, all), Logger: zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel)), Shuffle: turned})
			deps.Datacenters = withoutMerging
			var draw uint64
			steered := seed >= 12
			if steered { // the slow path shuffles such answers twice, so only the catalog's order is the same on both paths
				deps.Shuffle, deps.Random = keepOrder, func() uint64 { return draw }
				deps.Datacenters = roster.Of("dc1", "dc2")
			}
			cfg := shapeConfig(r, "127.0.0.1:0")
			cfg.ClientLocalities = someLocalities
			if seed%3 == 0 {
				cfg.ClientLocalities = someHomes()
			}
			s, err := New(cfg, deps)
			if err != nil {
				t.Fatal(err)
			}
			for range 250 {
				p := all[[]string{"dc1", "dc2"}[r.IntN(2)]]
				switch n := r.IntN(60); {
				case n < 6:
					p.change(r)
				case n < 7:
					p.reach(false)
				case n < 12:
					p.reach(true)
				case n < 13:
					p.leaderless(time.Minute)
				case n < 18:
					p.leaderless(0)
				case n < 23:
					time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
				case n < 25:
					time.Sleep(time.Duration(r.IntN(15)) * time.Minute)
				}
				if draw = r.Uint64(); steered && r.IntN(6) == 0 {
					p.feed.Apply(changefeed.Batch{Index: p.dir.Index() + 1, Changes: someSteering(r, p.dir)})
				}
				req := shapeQuestion(r)
				if r.IntN(3) == 0 {
					where := []string{"", "", "dc2.", "dc2.", "any.", "all."}[r.IntN(6)]
					req = pack(t, shapeNames[r.IntN(5)]+".service."+where+"consul.", shapeTypes[r.IntN(3)])
				}
				if req != nil {
					asked++
					if sameNow(t, s, req, client{addr: []netip.Addr{local, private}[r.IntN(2)], tcp: r.IntN(4) == 0}) {
						answered++
					}
				}
			}
			if st := s.Stats(); st.Panics != 0 {
				t.Fatalf("seed %d: %d panics", seed, st.Panics)
			}
			stale += s.Stats().Stale
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	t.Logf("the fast path answered %d of %d questions; %d answers were stale", answered, asked, stale)
	if answered < asked/5 || stale == 0 {
		t.Errorf("the fast path answered %d of %d questions; %d answers were stale", answered, asked, stale)
	}
}

func pack(t testing.TB, name string, qtype uint16) []byte {
	t.Helper()
	m := question(name, qtype)
	m.SetEdns0(1232, false)
	b, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// steady returns a datacenter in which "web" has three instances.
func steady() *place {
	p := newPlace(rand.New(rand.NewPCG(1, 1)))
	for i := range 3 {
		n := &catalog.Node{Name: string(rune('a' + i)), Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}).String(), Datacenter: "dc"}
		s := &catalog.Service{ID: "steady", Name: "steady", Port: 80, Weights: catalog.DefaultWeights}
		p.feed.Apply(changefeed.Batch{Index: p.dir.Index() + 1, Changes: []changefeed.Change{
			{Op: changefeed.NodeSet, Node: n}, {Op: changefeed.InstanceSet, Instance: &catalog.Instance{Node: n, Service: s}},
		}})
	}
	return p
}

// TestFastKeepsFollowing checks that queries on the fast path keep a subscription, and
// that an unused one ends.
func TestFastKeepsFollowing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := places{"dc1": steady(), "dc2": steady()}
		s, err := New(DefaultConfig(), withStubs(Deps{Source: clientView(t, all), Logger: zap.NewNop()}))
		if err != nil {
			t.Fatal(err)
		}
		subject := view.Subject{Kind: view.KindService, Name: "steady"}
		for dc, name := range map[string]string{"dc1": "steady.service.consul.", "dc2": "steady.service.dc2.consul."} {
			req := pack(t, name, dns.TypeA)
			from := client{addr: local}
			s.respond(req, make([]byte, udpBuffer), from)
			var q fastpath.Query
			if !fastpath.Parse(req, &q) {
				t.Fatal(name)
			}
			full, renewed := 0, 0
			last, _ := s.packedEntry(s.live.Load(), &q, from)
			for range 3600 { // an hour, six times the life of an unused subscription
				time.Sleep(time.Second)
				if s.answerFast(req, make([]byte, udpBuffer), from) == nil {
					full++
					s.respond(req, make([]byte, udpBuffer), from)
				}
				if e, _ := s.packedEntry(s.live.Load(), &q, from); e != last {
					renewed, last = renewed+1, e
				}
			}
			if !all[dc].follows(subject) {
				t.Errorf("%s is in use and not followed", name)
			}
			if renewed == 0 || renewed > 100 || full > 0 {
				t.Errorf("%s: %d of 3600 answers were packed anew; %d questions took the full path", name, renewed, full)
			}
			time.Sleep(15 * time.Minute)
			synctest.Wait()
			if all[dc].follows(subject) {
				t.Errorf("%s is followed for nobody", name)
			}
			if s.answerFast(req, make([]byte, udpBuffer), from) != nil {
				t.Errorf("%s is answered from what nobody keeps up to date", name)
			}
		}
	})
}

// TestFastAllocatesFollowing checks that the fast path allocates nothing for subscribed
// names either.
func TestFastAllocatesFollowing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := places{"dc1": steady(), "dc2": steady()}
		s, err := New(DefaultConfig(), withStubs(Deps{Source: clientView(t, all), Logger: zap.NewNop()}))
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range []struct {
			name  string
			qtype uint16
		}{
			{"steady.service.consul.", dns.TypeA}, {"steady.service.consul.", dns.TypeSRV}, {"steady.service.consul.", dns.TypeAAAA},
			{"steady.service.dc2.consul.", dns.TypeA}, {"steady.service.dc2.consul.", dns.TypeSRV}, {"a.node.dc2.consul.", dns.TypeA},
			{"nosuch.service.consul.", dns.TypeA}, {"nosuch.node.dc1.consul.", dns.TypeSRV},
		} {
			req := pack(t, q.name, q.qtype)
			s.respond(req, make([]byte, udpBuffer), client{addr: local})
			synctest.Wait()
			s.respond(req, make([]byte, udpBuffer), client{addr: local})
			if n := fastAllocs(t, s, req, local); n != 0 {
				t.Errorf("%s: %v allocations for %d queries", q.name, n, batch)
			}
		}
	})
}

// fastAllocs returns the allocations for a batch with one query on the fast path.
func fastAllocs(t *testing.T, s *Server, req []byte, from netip.Addr) float64 {
	t.Helper()
	c := newResponder(s)
	msgs, bufs := make([][]byte, batch), make([][]byte, batch)
	for i := range msgs {
		bufs[i] = make([]byte, udpBuffer)
	}
	return testing.AllocsPerRun(100, func() {
		for i := range msgs {
			msgs[i] = bufs[i][:copy(bufs[i], req)]
			binary.BigEndian.PutUint16(msgs[i], uint16(i))
		}
		c.read(msgs)
		for i := range msgs {
			if c.answer(i, bufs[i], client{addr: from}) == 0 {
				t.Fatalf("%v took the full path", unpacked(req))
			}
		}
		c.tally.flush(s, c.now, len(msgs))
	})
}

// TestReverseWithoutServers checks that recursors answer reverse names while the servers are gone, except for
// addresses that the agent knows to be in the catalog.
func TestReverseWithoutServers(t *testing.T) {
	for _, connected := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPlace(rand.New(rand.NewPCG(1, 1)))
			p.feed.Apply(changefeed.Batch{Index: p.dir.Index() + 1, Changes: []changefeed.Change{
				{Op: changefeed.NodeSet, Node: &catalog.Node{Name: "asked", Address: "10.7.0.1"}},
				{Op: changefeed.NodeSet, Node: &catalog.Node{Name: "other", Address: "10.7.0.2"}},
			}})
			p.reach(connected)
			cfg := DefaultConfig()
			cfg.Recursion.Upstreams = recursors(netip.MustParseAddrPort("10.0.0.53:53"))
			var recursor sync.WaitGroup
			defer recursor.Wait()
			s, err := New(cfg, withStubs(Deps{Source: clientView(t, places{"dc1": p}), Logger: zap.NewNop(),
				Dial: func(context.Context, string, string) (net.Conn, error) {
					mine, theirs := net.Pipe()
					recursor.Go(func() { answerPTR(theirs, "host.example.com.") })
					return mine, nil
				}}))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			check := func(addr, want string) {
				t.Helper()
				name, _ := dns.ReverseAddr(addr)
				began := time.Now()
				r := ask(t, s, question(name, dns.TypePTR), false)
				got := dns.RcodeToString[r.Rcode]
				if len(r.Answer) == 1 {
					got = r.Answer[0].(*dns.PTR).Ptr
				}
				if took := time.Since(began); got != want || took > cfg.Limits.QueryTimeout {
					t.Errorf("%s, connected before %v: %s after %v, want %s", addr, connected, got, took, want)
				}
			}
			if connected {
				time.Sleep(time.Second)
				check("10.7.0.1", "asked.node.dc1.consul.")
				p.reach(false)
				time.Sleep(time.Minute)
				check("10.7.0.1", "asked.node.dc1.consul.")
				check("10.7.0.2", "SERVFAIL")
			}
			check("192.0.2.207", "host.example.com.")
			check("2001:db8:7::7", "host.example.com.")
		})
	}
}

// answerPTR answers one query on c, as a recursor does over UDP.
func answerPTR(c net.Conn, target string) {
	defer c.Close()
	buf := make([]byte, udpBuffer)
	n, err := c.Read(buf)
	var q dns.Msg
	if err != nil || q.Unpack(buf[:n]) != nil {
		return
	}
	r := new(dns.Msg).SetReply(&q)
	r.Answer = []dns.RR{&dns.PTR{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypePTR, Class: dns.ClassINET}, Ptr: target}}
	if wire, err := r.Pack(); err == nil {
		_, _ = c.Write(wire) // a lost reply fails the test
		_, _ = c.Read(buf)   // until the agent closes
	}
}
