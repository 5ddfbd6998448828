package answers_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestUnaskedQueryWithoutServers also restarts the agent. It needs a server only for the queries whose definitions it lacks.
func TestUnaskedQueryWithoutServers(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
		s.PlaceEverywhere()
		named := s.Prepare("1s1", "q", query.Service{Service: "web"})
		unnamed := s.Prepare("1s1", "", query.Service{Service: "web"})
		s.Prepare("2s1", "far", query.Service{Service: "web"})
		for _, q := range []*query.Query{
			{Name: "of-", Template: query.Template{Type: query.PrefixMatch, Regexp: "^of-(.*)$"}, Service: query.Service{Service: "${match(1)}"}},
			{Name: "of-token", Token: "secret", Service: query.Service{Service: "web"}},
		} {
			lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Query: q})
		}
		s.Expect("the remote service", "1c1", "web.service.dc2", "NOERROR 10.9.0.2")
		time.Sleep(time.Minute) // the full copy arrives
		s.Down("1s1", "2s1")
		for _, when := range []string{"without servers", "restarted"} {
			time.Sleep(5 * time.Second)
			s.Expect(when, "1c1", "q.query of-web.query "+named+".query", "NOERROR stale 10.9.0.1")
			s.Expect(when, "1c1", "far.query.dc2", "NOERROR stale 10.9.0.2")
			s.Expect(when, "1c1", "of-token.query "+unnamed+".query", "SERVFAIL")
			s.Down("1c1")
			s.Up("1c1")
		}
	})
}

// TestQueryFollowsItsDefinition changes a query from one that agents execute to one that servers do, and back.
func TestQueryFollowsItsDefinition(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1 2c1", nil, func(s *lab.Sites) {
		s.Place("1s1", "a", "10.9.1.1")
		s.Place("1s1", "b", "10.9.1.2")
		id := s.Prepare("1s1", "q", query.Service{Service: "a"})
		for _, step := range []struct {
			service query.Service
			want    string
		}{
			{query.Service{Service: "b"}, "NOERROR 10.9.1.2"},
			{query.Service{Service: "a", Near: "n"}, "NOERROR 10.9.1.1"},
			{query.Service{Service: "b", Tags: []string{"none"}}, "NXDOMAIN"},
			{query.Service{Service: "b"}, "NOERROR 10.9.1.2"},
		} {
			lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryUpdate, Query: &query.Query{ID: id, Name: "q", Service: step.service}})
			s.Eventually(time.Second, "after an update", s.Answers("1s1 1c1 2s1 2c1", "q.query.dc1", step.want))
		}
		lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryDelete, Query: &query.Query{ID: id}})
		s.Eventually(time.Second, "after the deletion", s.Answers("1s1 1c1 2s1 2c1", "q.query.dc1", "NXDOMAIN"))
	})
}

// TestQueryPassesToServersBeforeOutage lets the definitions outgrow the list. A deleted query must not return, though.
func TestQueryPassesToServersBeforeOutage(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"outgrown": "NOERROR stale 10.9.0.1", "deleted": "SERVFAIL"} {
		t.Run(name, func(t *testing.T) {
			lab.WithSites(t, "1s1 1c1", nil, func(s *lab.Sites) {
				s.PlaceEverywhere()
				id := s.Prepare("1s1", "q", query.Service{Service: "web"})
				time.Sleep(time.Second)
				s.Expect("at first", "1c1", "q.query", "NOERROR 10.9.0.1")
				if name == "deleted" {
					lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryDelete, Query: &query.Query{ID: id}})
				} else {
					s.Prepare("1s1", "large", query.Service{Service: "web", Tags: []string{strings.Repeat("t", query.MaxListBytes)}})
				}
				time.Sleep(time.Second)
				_, status := s.Nodes["1s1"].Send("", "GET /v1/agent/status")
				if strings.Contains(status, "queries-not-pushed") != (name == "outgrown") {
					t.Errorf("the server's status is %s", status)
				}
				s.Down("1s1")
				time.Sleep(5 * time.Second)
				s.Expect("without servers", "1c1", "q.query", want)
			})
		})
	}
}

// TestQueryFollowsTheRightsOfItsToken narrows a policy, which changes no index of the watched result.
func TestQueryFollowsTheRightsOfItsToken(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("pc", trust.Client, "fra")
		f.Insist("fra1", "PUT /v1/catalog/register", `{"Node":"n","Address":"10.9.0.1","Service":{"Service":"db"}}`)
		var policy struct{ ID string }
		f.Must(json.Unmarshal([]byte(f.Insist("fra1", "PUT /v1/acl/policy",
			`{"Name":"db","Rules":"node_prefix \"\" { policy = \"read\" } service \"db\" { policy = \"read\" }"}`)), &policy))
		token := f.CreateToken("fra", `"Policies":[{"Name":"db"}]`)
		f.Insist("fra1", "POST /v1/query", `{"Name":"q","Token":"`+token.SecretID+`","Service":{"Service":"db"}}`)
		expect := func(want string) {
			for range 2 {
				time.Sleep(time.Second)
				if got := f.Nodes["pc"].Ask("q.query"); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
		expect("NOERROR 10.9.0.1")
		f.Insist("fra1", "PUT /v1/acl/policy/"+policy.ID, `{"Name":"db","Rules":""}`)
		expect("NXDOMAIN")
	})
}

// TestNearestOutlastsRestartWithoutServers has a nearest datacenter that is not the first by name.
func TestNearestOutlastsRestartWithoutServers(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1 3s1", nil, func(s *lab.Sites) {
		s.Distance("1", "2", 80*time.Millisecond)
		s.Distance("2", "3", 80*time.Millisecond)
		s.Place("2s1", "db", "10.9.0.2")
		s.Place("3s1", "db", "10.9.0.3")
		s.Prepare("1s1", "q", query.Service{Service: "db", Failover: query.Failover{NearestN: 1}})
		s.Eventually(10*time.Minute, "the order", s.Answers("1c1", "q.query", "NOERROR 10.9.0.3"))
		s.Expect("the other one", "1c1", "db.service.dc2", "NOERROR 10.9.0.2")
		time.Sleep(time.Second) // G2 allows a second for the names to reach the disk
		s.Down("1s1", "1c1")
		s.Up("1c1")
		time.Sleep(5 * time.Second) // the saved names turn stale
		s.Expect("restarted", "1c1", "q.query", "NOERROR stale 10.9.0.3")
	})
}

// TestReplacedQueryNeverAnswers passes a query to the servers, where its new service has no instance and its target does not answer.
func TestReplacedQueryNeverAnswers(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
		s.Place("1s1", "blue", "10.9.0.1")
		id := s.Prepare("1s1", "q", query.Service{Service: "blue"})
		time.Sleep(time.Second)
		s.Expect("at first", "1c1", "q.query", "NOERROR 10.9.0.1")
		s.Place("2s1", "other", "10.9.0.2")
		s.Sever("1", "2")
		time.Sleep(10 * time.Second)
		green := query.Service{Service: "green", Near: query.NearAgent, Failover: query.Failover{Datacenters: []string{"dc2"}}}
		lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryUpdate, Query: &query.Query{ID: id, Name: "q", Service: green}})
		time.Sleep(time.Second)
		s.Expect("replaced", "1c1", "q.query", "SERVFAIL")
	})
}

// TestOldResultYieldsToNewerViews lets the servers execute a query until its result is empty. It then passes to the agents, but nobody
// asks for it before the outage.
func TestOldResultYieldsToNewerViews(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1", nil, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.9.0.1")
		id := s.Prepare("1s1", "q", query.Service{Service: "web", Near: query.NearAgent})
		update := func(to query.Service) {
			lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryUpdate, Query: &query.Query{ID: id, Name: "q", Service: to}})
		}
		s.Eventually(time.Second, "at first", s.Answers("1c1", "q.query", "NOERROR 10.9.0.1"))
		update(query.Service{Service: "web", Near: query.NearAgent, Tags: []string{"none"}})
		s.Eventually(time.Second, "emptied", s.Answers("1c1", "q.query", "NXDOMAIN"))
		update(query.Service{Service: "web"})
		time.Sleep(time.Minute) // the views become newer than the empty result
		s.Down("1s1")
		time.Sleep(5 * time.Second) // the views turn stale
		s.Expect("without servers", "1c1", "q.query", "NOERROR stale 10.9.0.1")
	})
}
