package answers_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

const (
	threeSites = "1s1 1c1 1c2 2s1 3s1"
	// failingOver has every form of name that leads from dc1 to dc2 and then to dc3.
	failingOver = "db.service db.service.any db.query execute/db"
	toBoth      = `"Failover": {"*": {"Datacenters": ["dc2", "dc3"]}}`
)

// spread gives a service an instance in dc2 and in dc3, and a resolver and a prepared query that fail over to them.
func spread(s *lab.Sites, service string) {
	s.T.Helper()
	s.Place("2s1", service, "10.2.0.1")
	s.Place("3s1", service, "10.3.0.1")
	s.Resolver(service, toBoth)
	s.Prepare("1s1", service, query.Service{Service: service, Failover: query.Failover{Datacenters: []string{"dc2", "dc3"}}})
}

func withFailover(t *testing.T, test func(s *lab.Sites)) {
	lab.WithSites(t, threeSites, nil, func(s *lab.Sites) {
		s.Distance("1", "2", 50*time.Millisecond)
		s.Distance("1", "3", 150*time.Millisecond)
		s.Distance("2", "3", 120*time.Millisecond)
		spread(s, "db")
		spread(s, "unasked")
		s.Eventually(3*time.Minute, "the coordinates show that dc2 is the nearest", s.Each("1s1 1c1 1c2", func(n *lab.Node) error {
			pool := s.Nodes["1s1"].Pools.WAN()
			near, far, order := pool.RTT("2s1.dc2"), pool.RTT("3s1.dc3"), n.Pools.Datacenters()
			// The margin keeps a later probe from changing the order.
			if far-near < 60*time.Millisecond || !slices.Equal(order, []string{"dc1", "dc2", "dc3"}) {
				return fmt.Errorf("dc2 is %v away, dc3 %v, and the order is %v", near, far, order)
			}
			return nil
		}))
		s.Settle()
		s.Expect("at first", "1s1 1c1", failingOver, "NOERROR 10.2.0.1")
		s.Expect("at first", "1s1 1c1", "db.service.all", "NOERROR 10.2.0.1 10.3.0.1")
		test(s)
	})
}

// TestFailoverLeavesLostDatacenter covers rule R2. The client agent 1c2 is not asked before the outage.
func TestFailoverLeavesLostDatacenter(t *testing.T) {
	for name, outage := range map[string]func(s *lab.Sites) (end func()){
		"killed": func(s *lab.Sites) func() { s.Down("2s1"); return func() { s.Up("2s1") } },
		"cut off": func(s *lab.Sites) func() {
			s.Sever("2", "")
			return func() { s.Mend("2", "") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFailover(t, func(s *lab.Sites) {
				end := outage(s)
				time.Sleep(4 * time.Second) // names are stale after 2 s
				s.Expect("stale, but not lost", "1s1 1c1", failingOver, "NOERROR stale 10.2.0.1")
				time.Sleep(3200 * time.Millisecond) // the datacenter is lost 5 s later
				s.Expect("lost", "1s1 1c1 1c2", failingOver, "NOERROR 10.3.0.1")
				s.Expect("lost", "1s1 1c1 1c2", "db.service.all", "NOERROR stale 10.3.0.1")
				s.Expect("spelled out", "1s1 1c1 1c2", "db.service.dc2", "NOERROR stale 10.2.0.1")
				s.Expect("never asked", "1s1", "unasked.service", "NOERROR 10.3.0.1")
				if took := s.Expect("not in memory", "1s1 1c1 1c2", "unasked.service unasked.service.any unasked.query",
					"NOERROR 10.3.0.1"); took > 50*time.Millisecond {
					t.Errorf("an answer waited %v for the lost datacenter", took)
				}
				s.Prepare("1s1", "nearest", query.Service{Service: "db", Failover: query.Failover{NearestN: 1}})
				s.Expect("the nearest one is lost", "1s1 1c1", "nearest.query", "NOERROR 10.3.0.1")
				s.Expect("unknown there", "1s1 1c1", "nothing.service.any", "SERVFAIL")

				end()
				s.Eventually(time.Minute, "current again", s.Answers("1s1", "db.service.dc2", "NOERROR 10.2.0.1"))
				s.Consistently(8*time.Second, "just back", s.Answers("1s1 1c1", failingOver, "NOERROR 10.3.0.1"))
				s.Eventually(4*time.Second, "back", s.Answers("1s1 1c1 1c2", failingOver, "NOERROR 10.2.0.1"))
			})
		})
	}
}

// TestAllTargetsLost checks that the target that was current most recently answers.
func TestAllTargetsLost(t *testing.T) {
	withFailover(t, func(s *lab.Sites) {
		s.Down("2s1")
		time.Sleep(lossTime)
		s.Down("3s1")
		time.Sleep(lossTime)
		s.Expect("both lost", "1s1 1c1 1c2", failingOver, "NOERROR stale 10.3.0.1")
	})
}

// TestVerdictsOutliveServers checks that a client agent without servers neither forgets nor invents a loss.
func TestVerdictsOutliveServers(t *testing.T) {
	withFailover(t, func(s *lab.Sites) {
		s.Expect("at first", "1c2", "db.service.all", "NOERROR 10.2.0.1 10.3.0.1")
		s.Expect("at first", "1c2", "db.service", "NOERROR 10.2.0.1")
		s.Net.Isolate(s.Nodes["1c2"].IP)
		s.Down("2s1")
		time.Sleep(lossTime)
		s.Expect("lost", "1c1", "db.service db.query", "NOERROR 10.3.0.1")
		s.Down("1s1", "1c1")
		s.Up("1c1")
		s.Consistently(time.Minute, "restarted alone",
			s.Answers("1c1", "db.service db.query", "NOERROR stale 10.3.0.1"),
			s.Answers("1c2", "db.service", "NOERROR stale 10.2.0.1"))
	})
}

// TestFarFailover checks that the distances to the targets do not add up.
func TestFarFailover(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1 3s1 4s1", withoutFullCopy, func(s *lab.Sites) {
		for _, dc := range []string{"2", "3", "4"} {
			s.Distance(dc, "", 280*time.Millisecond)
		}
		for _, service := range []string{"a", "b", "c", "d"} {
			s.Place("4s1", service, "10.4.0.1")
			s.Resolver(service, `"Failover": {"*": {"Datacenters": ["dc2", "dc3", "dc4"]}}`)
			s.Prepare("1s1", service, query.Service{Service: service, Failover: query.Failover{Datacenters: []string{"dc2", "dc3", "dc4"}}})
		}
		s.Settle()
		s.Expect("first query", "1s1", "a.query b.service", "NOERROR 10.4.0.1")
		s.Expect("first query", "1c1", "c.query d.service", "NOERROR 10.4.0.1")
		s.Prepare("1s1", "e", query.Service{Service: "e", Failover: query.Failover{NearestN: 3}})
		s.Place("4s1", "e", "10.4.0.1")
		s.Settle()
		s.Sever("4", "")
		s.Expect("time runs out", "1s1 1c1", "e.query execute/e", "SERVFAIL")
	})
}

// TestSlowQueryFollows checks that a prepared query which is executed for each DNS query follows the catalog, whatever
// the distance.
func TestSlowQueryFollows(t *testing.T) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{120 * time.Millisecond, 600 * time.Millisecond} {
		lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
			s.Place("2s1", "db", "10.2.0.1")
			id := s.Prepare("2s1", "db", query.Service{Service: "db", Near: query.NearAgent})
			s.Expect("at first", "1s1 1c1", "db.query.dc2", "NOERROR 10.2.0.1")
			s.Distance("1", "2", roundTrip)
			settles := func(want string) {
				for _, key := range []string{"1s1", "1c1"} {
					s.Eventually(3*time.Second, fmt.Sprint(roundTrip, " away"), s.Answers(key, "db.query.dc2", want))
				}
			}
			s.Settle()
			s.Place("2s1", "db", "10.2.0.2")
			settles("NOERROR 10.2.0.2")
			lab.Insist(s, "2s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryDelete, Query: &query.Query{ID: id}})
			settles("NXDOMAIN")
		})
	}
}

// TestFailoverKeepsSubset has no primary datacenter, so that only dc1 knows the subsets.
func TestFailoverKeepsSubset(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1", nil, func(s *lab.Sites) {
		s.Place("2s1", "web", "10.2.0.1", "v1")
		s.Place("2s1", "web", "10.2.0.2", "v2")
		s.Resolver("web", `"DefaultSubset": "v1", "Failover": {"*": {"Datacenters": ["dc2"]}},
			"Subsets": {"v1": {"Filter": "v1 in Service.Tags"}, "v2": {"Filter": "v2 in Service.Tags"}}`)
		s.Resolver("next", `"Redirect": {"Service": "web", "ServiceSubset": "v2"}`)
		s.Settle()
		s.Expect("the default", "1s1", "web.service", "NOERROR 10.2.0.1")
		s.Expect("callers of v2", "1s1", "next.service", "NOERROR 10.2.0.2")
	})
}
