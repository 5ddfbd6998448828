package waits_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestCutOffAgentIsNamedAndKeepsItsCopy(t *testing.T) {
	withApp(t, "1s1 1c1 1c2", nil, func(s *lab.Sites, o operator) {
		s.Expect("at first", "1c1", "app.service q.query", both)
		cutServerPort(s, "1c1")
		id := idIn(o.run("1c2", drainW1+" -wait -timeout=10s", 2, "2 of 3 agents", "degraded "+s.Nodes["1c1"].Name+" (dc1)", "The drain stays"))
		s.Expect("cut off", "1c1", "app.service q.query", staleBoth)
		s.Net.HealAll()
		o.run("1c2", "drain wait "+id[:8], 0, "3 of 3 agents")
		s.Expect("confirmed", "1c1", "app.service q.query", rest)
	})
}

// TestConfirmationOutlastsCrash has idle names, an unwatched query, a name in the full copy alone, and a server without a quorum.
func TestConfirmationOutlastsCrash(t *testing.T) {
	withApp(t, "1s1 1s2 1s3 1c1 1c2", nil, func(s *lab.Sites, o operator) {
		s.Expect("at first", "1c1", "app.service q.query", both)
		s.Must(s.Stop(s.Nodes["1c1"]), s.Start(s.Nodes["1c1"]))
		s.Settle()
		time.Sleep(10 * time.Second)
		o.run("1s1", drainW1+" -wait", 0, "5 of 5 agents")
		s.Down("1s1", "1s2", "1s3", "1c1", "1c2")
		s.Up("1c1", "1c2")
		s.Expect("restarted", "1c1", "app.service q.query", staleRest)
		s.Expect("restarted", "1c2", "app.service", staleRest)
		s.Up("1s2")
		s.Expect("restarted", "1s2", "app.service", staleRest)
	})
}

func TestIdleRemoteNameBehindRelay(t *testing.T) {
	withApp(t, "1s1 2s1 3s1 3c1", nil, func(s *lab.Sites, o operator) {
		o.send("3s1", `POST /v1/query {"Name":"far","Service":{"Service":"app","Failover":{"Datacenters":["dc1"]}}}`)
		s.Sever("1", "3")
		const names = "app.service.dc1 q.query.dc1 far.query"
		s.Eventually(time.Minute, "relayed", s.Answers("3c1", names, both))
		time.Sleep(11 * time.Minute)
		o.run("1s1", drainW1+" -wait", 0, "4 of 4 agents")
		s.Down("3s1", "3c1")
		s.Up("3c1")
		s.Expect("restarted", "3c1", names, staleRest)
	})
}

func TestIdleRemoteNameInBranch(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		o := operator{f.Cluster, f.Root}
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Enrol("till", trust.Client, "shop")
		o.placeApp("fra1")
		gives := func(want string) lab.Look {
			return func() error {
				got := f.Nodes["till"].Ask("app.service.fra")
				return lab.Unless(got == want, "got %s, want %s", got, want)
			}
		}
		f.Retry("at first", gives(both))
		o.run("fra1", "drain -datacenter=shop -node=till -for=1m -wait", 4, "2 of 2 agents", "unknown fra a branch may not ask")
		time.Sleep(11 * time.Minute)
		o.run("fra1", drainW1+" -wait", 0, "3 of 3 agents")
		f.Down("shop1", "till")
		f.Up("till")
		f.Now("restarted", gives(staleRest))
	})
}

func TestFullDiskDoesNotConfirm(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		harness.Unavailable(t, "this system has no /dev/full")
	}
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		file := filepath.Join(s.Nodes["1c1"].Dir(), "views", "names") // the agent opens it for its first name
		s.Must(s.Stop(s.Nodes["1c1"]), os.RemoveAll(file), s.Start(s.Nodes["1c1"]))
		s.Must(os.Symlink("/dev/full", file), os.Symlink("/dev/full", file+".tmp"))
		s.Settle()
		s.Expect("at first", "1c1", "app.service", both)
		id := idIn(o.run("1s1", drainW1+" -wait -timeout=10s", 2, "1 of 2 agents", "could not save it"))
		s.Expect("on the full disk", "1c1", "app.service", rest)
		s.Must(os.Remove(file + ".tmp"))
		o.run("1s1", "drain wait "+id, 0)
	})
}

// TestRestartedLeaderIsAhead has a leader whose position belongs to no change of a name, so that no other server ever announces it.
func TestRestartedLeaderIsAhead(t *testing.T) {
	withApp(t, "1s1 1s2 1s3 1c1 2s1", nil, func(s *lab.Sites, o operator) {
		id := idIn(o.run("1s1", drainW1, 0))
		next := s.Nodes["1s1"]
		if next.Store.IsLeader() {
			next = s.Nodes["1s2"]
		}
		o.send("1s1", "PUT /v1/kv/later value")
		s.Settle()
		s.Must(s.Stop(next), s.Start(next))
		s.Eventually(lab.Recovery, "the restarted server leads", func() error {
			_, body := next.Send("", "POST /v1/operator/raft/transfer-leader?id="+next.ID)
			return lab.Unless(next.Store.IsLeader(), "%s", body)
		})
		if own, other := next.Feed.Position(), s.Nodes["1s3"].Feed.Position(); own.Index <= other.Index {
			t.Fatalf("the leader is at %v, which is not ahead of %v", own, other)
		}
		o.run("1s1", "drain wait -timeout=10s "+id, 0, "5 of 5 agents")
	})
}

// TestAgentsFetchTheFailoverTarget has one agent that has used the names, and one that has only its full copy.
func TestAgentsFetchTheFailoverTarget(t *testing.T) {
	withApp(t, "1s1 1c1 1c2 2s1", nil, func(s *lab.Sites, o operator) {
		for _, service := range []string{"solo", "app"} {
			o.place("1s1", 1, service, `,"Tags":["main"]`)
			o.place("2s1", 2, service, `,"Tags":["main"]`)
			s.Resolver(service, `"Failover": {"*": {"Datacenters": ["dc2"]}}`)
		}
		const names = "solo.service solo.service.any main.app.service"
		s.Eventually(lab.Freshness, "at first", s.Answers("1c1", names, "NOERROR 10.9.0.1"))
		time.Sleep(10 * time.Second)
		o.run("1s1", drainW1+" -wait", 0, "4 of 4 agents")
		s.Down("1s1", "1c1", "1c2")
		s.Up("1c1", "1c2")
		s.Expect("restarted", "1c1 1c2", names, staleRest)
		time.Sleep(time.Minute)
		s.Expect("a minute later", "1c1 1c2", names, staleRest)
	})
}

// TestAgentsFetchWhatAnyLeadsTo has no failover to another datacenter. One of the two others lacks the services.
func TestAgentsFetchWhatAnyLeadsTo(t *testing.T) {
	for _, spare := range []string{"2s1", "3s1"} {
		t.Run(spare, func(t *testing.T) {
			withApp(t, "1s1 1c1 1c2 2s1 3s1", nil, func(s *lab.Sites, o operator) {
				for _, service := range []string{"solo", "app"} {
					o.place("1s1", 1, service, `,"Tags":["main"]`)
					o.place(spare, 2, service, `,"Tags":["main"]`)
				}
				s.Resolver("solo", `"Failover": {"*": {"Service": "app"}}`)
				const names = "solo.service.any main.app.service.any"
				s.Eventually(lab.Freshness, "at first", s.Answers("1c1", names, "NOERROR 10.9.0.1"))
				time.Sleep(10 * time.Second)
				o.run("1s1", drainW1+" -wait", 0, "5 of 5 agents")
				s.Down("1s1", "1c1", "1c2")
				s.Up("1c1", "1c2")
				s.Expect("restarted", "1c1 1c2", names+" solo.service.all main.app.service.all", staleRest)
			})
		})
	}
}

func TestAgentsFetchWhatPortsAndRedirectedTagsLeadTo(t *testing.T) {
	for name, fields := range map[string]string{
		"app.service.m.port.any": `,"Ports":[{"Name":"m","Port":81,"Default":true}]`,
		"r_w.app.service.any":    `,"Tags":["r_w"]`,
		"main.old.service.any":   `,"Tags":["main"]`,
	} {
		t.Run(name, func(t *testing.T) {
			withApp(t, "1s1 1c1 2s1", withPrimary, func(s *lab.Sites, o operator) {
				o.place("1s1", 1, "app", fields)
				o.place("2s1", 2, "app", fields)
				s.Resolver("old", `"Redirect": {"Service": "app"}`)
				s.Eventually(lab.Freshness, "at first", s.Answers("1c1", name, "NOERROR 10.9.0.1"))
				time.Sleep(10 * time.Second)
				o.run("1s1", drainW1+" -wait", 0, "3 of 3 agents")
				s.Expect("connected", "1s1", name, rest)
				s.Down("1s1", "1c1")
				s.Up("1c1")
				s.Expect("restarted", "1c1", name, staleRest)
			})
		})
	}
}

func TestFirstLookupAfterTheWaitHasTheReplacement(t *testing.T) {
	withApp(t, "1s1 2s1 3s1 3c1", nil, func(s *lab.Sites, o operator) {
		o.place("1s1", 1, "app", `,"Tags":["main"]`)
		o.place("2s1", 2, "app", `,"Tags":["main"]`)
		o.run("1s1", drainW1+" -wait", 0, "4 of 4 agents")
		time.Sleep(11 * time.Minute)
		s.Expect("the first lookup", "3c1", "app.service.dc1", rest)
		time.Sleep(10 * time.Second)
		s.Down("3s1", "3c1")
		s.Up("3c1")
		s.Expect("restarted", "3c1", "main.app.service.any", staleRest)
	})
}

// TestReplacementInNewDatacenter has a client agent whose list of datacenters is older than the last enrolment.
func TestReplacementInNewDatacenter(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		o := operator{f.Cluster, f.Root}
		f.Enrol("pc", trust.Client, "fra")
		f.Enrol("lon1", trust.NewDatacenter, "lon")
		services := []string{"a", "b", "c", "d"}
		for _, service := range services {
			o.place("fra1", 1, service, `,"Tags":["main"]`)
			o.place("fra1", 3, service, "")
			o.place("lon1", 2, service, `,"Tags":["main"]`)
		}
		o.run("fra1", drainW1+" -wait", 0, "3 of 3 agents")
		f.Down("fra1", "pc")
		f.Up("pc")
		for _, service := range services {
			if got := f.Nodes["pc"].Ask("main." + service + ".service.any"); got != staleRest {
				t.Errorf("%s: got %s, want %s", service, got, staleRest)
			}
		}
	})
}

func TestSpareThatAppearsDuringTheWaitIsFetched(t *testing.T) {
	withApp(t, "1s1 1c1 2s1", nil, func(s *lab.Sites, o operator) {
		o.place("1s1", 1, "app", `,"Tags":["main"],"Meta":{"dns-ttl":"10s"}`)
		s.Eventually(lab.Freshness, "at first", s.Answers("1c1", "main.app.service.any", "NOERROR 10.9.0.1"))
		time.AfterFunc(5*time.Second, func() { o.place("2s1", 2, "app", `,"Tags":["main"]`) })
		o.run("1s1", drainW1+" -wait", 0, "3 of 3 agents")
		s.Down("1s1", "1c1")
		s.Up("1c1")
		s.Expect("restarted", "1c1", "main.app.service.any", staleRest)
	})
}

func TestLaterWaitAsksReturnedAgent(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		s.Must(s.Leave(s.Nodes["1c1"]))
		id := idIn(o.run("1s1", drainW1+" -wait", 0, "1 of 1 agents"))
		cutServerPort(s, "1c1")
		s.Up("1c1")
		time.Sleep(3 * time.Second)
		o.run("1s1", "drain wait -timeout=0s "+id, 2, "1 of 2 agents")
	})
}
