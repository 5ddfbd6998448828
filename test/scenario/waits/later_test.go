package waits_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/test/lab"
)

func withPrimary(string) string { return `primary_datacenter = "dc1"` }

// TestServiceThatComesAfterTheWait has one agent that keeps running, and one that restarts in between.
func TestServiceThatComesAfterTheWait(t *testing.T) {
	withApp(t, "1s1 1c1 1c2 2s1", nil, func(s *lab.Sites, o operator) {
		s.Resolver("late", `"Failover": {"*": {"Datacenters": ["dc2"]}}`)
		o.run("1s1", drainW1+" -wait", 0, "4 of 4 agents")
		s.Down("1c2")
		s.Up("1c2")
		time.Sleep(20 * time.Minute)
		for _, service := range []string{"late", "plain"} {
			o.place("2s1", 2, service, "")
			o.place("1s1", 1, service, "")
		}
		time.Sleep(10 * time.Second)
		s.Down("1s1", "1c1", "1c2")
		s.Up("1c1", "1c2")
		s.Expect("restarted", "1c1 1c2", "late.service plain.service.any", staleRest)
	})
}

func TestIdleNameLosesItsOtherInstanceAfterTheWait(t *testing.T) {
	withApp(t, "1s1 1c1 2s1", nil, func(s *lab.Sites, o operator) {
		o.place("2s1", 3, "app", "")
		s.Resolver("app", `"Failover": {"*": {"Datacenters": ["dc2"]}}`)
		s.Expect("at first", "1c1", "app.service", both)
		o.run("1s1", drainW1+" -wait", 0, "3 of 3 agents")
		time.Sleep(20 * time.Minute)
		o.send("1s1", `PUT /v1/catalog/deregister {"Node":"w2"}`)
		time.Sleep(10 * time.Second)
		s.Down("1s1")
		time.Sleep(time.Minute)
		s.Expect("cut off", "1c1", "app.service", "NOERROR stale 10.9.0.3")
	})
}

func TestFirstLookupsAfterManyNamesHaveMoved(t *testing.T) {
	withApp(t, "1s1 2s1 3s1 3c1", nil, func(s *lab.Sites, o operator) {
		var names string
		for i := range arrival.MaxServices + 10 {
			service := fmt.Sprint("s", i)
			o.place("1s1", 1, service, "")
			o.place("2s1", 2, service, "")
			names += service + ".service.DC "
		}
		o.run("1s1", drainW1+" -wait", 2, "4 of 4 agents")
		s.Expect("the first lookups", "3c1", strings.ReplaceAll(names, "DC", "dc1"), "NOERROR 10.9.0.1")
		time.Sleep(10 * time.Second)
		s.Down("3s1", "3c1")
		s.Up("3c1")
		s.Expect("restarted", "3c1", strings.ReplaceAll(names, "DC", "any"), staleRest)
	})
}

// TestAgentsFetchNothingUnasked has a drain without a wait, a cancelled one, and a confirmed one under which nothing changes.
func TestAgentsFetchNothingUnasked(t *testing.T) {
	withApp(t, "1s1 1c1 2s1", nil, func(s *lab.Sites, o operator) {
		time.Sleep(time.Minute)
		feed := s.Nodes["1s1"].Parts.Feed
		idle := feed.Stats().Subjects
		expectSubscriptions := func(when string, after time.Duration, want bool) {
			time.Sleep(after)
			if got := feed.Stats().Subjects - idle; (got > 0) != want {
				t.Errorf("%s: the server has %d more subscribed names; want some: %t", when, got, want)
			}
		}
		s.Resolver("late", `"Failover": {"*": {"Datacenters": ["dc2"]}}`)
		o.place("2s1", 2, "late", "")
		o.run("1s1", "drain cancel "+idIn(o.run("1s1", drainW1+" -wait", 0)), 0)
		id := idIn(o.run("1s1", drainW1, 0))
		o.place("1s1", 1, "late", "")
		expectSubscriptions("without a wait", time.Minute, false)
		o.run("1s1", "drain wait "+id, 0)
		expectSubscriptions("after the wait", time.Minute, true)
		for i := range 15 {
			o.place("1s1", 3+i, "app", "")
			time.Sleep(time.Minute)
		}
		expectSubscriptions("after changes of another service", 0, false)
	})
}

func TestStrandedPortAndRedirectGetNotes(t *testing.T) {
	withApp(t, "1s1 2s1", withPrimary, func(s *lab.Sites, o operator) {
		o.place("1s1", 1, "app", `,"Ports":[{"Name":"m","Port":81,"Default":true}]`)
		o.place("1s1", 1, "solo", "")
		o.place("2s1", 2, "solo", "")
		s.Resolver("solo", `"Failover": {"*": {"Datacenters": ["dc2"]}}`)
		s.Resolver("red", `"Redirect": {"Service": "solo", "Datacenter": "dc1"}`)
		s.Resolver("fine", `"Redirect": {"Service": "app", "Datacenter": "dc1"}`)
		out := o.run("1s1", "drain wait "+idIn(o.run("1s1", drainW1, 0)), 0,
			"Note: app.service.m.port.consul has only", "Note: red as asked from other datacenters has only")
		if strings.Contains(out, "fine") {
			t.Errorf("the output names a redirect that has another instance:\n%s", out)
		}
		s.Eventually(lab.Freshness, "as noted", s.Answers("2s1", "red.service", "NOERROR 10.9.0.1"))
	})
}

// TestMachineRejoinsInMaintenance compares indexes, because a wrong answer would last only for one commit.
func TestMachineRejoinsInMaintenance(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		o.send("1c1", `PUT /v1/agent/service/register {"Name":"own"}`)
		o.run("1c1", "maint -enable -wait", 0)
		client, catalogState := s.Nodes["1c1"], s.Nodes["1s1"].Parts.Store.State()
		s.Must(client.Agent.Leave(s.T.Context()), s.Stop(client))
		time.Sleep(10 * time.Second)
		left := catalogState.Index()
		s.Up("1c1")
		time.Sleep(time.Minute)
		_, instances := catalogState.ServiceInstances(nil, "own", false)
		if len(instances) != 1 || !instances[0].InMaintenance() || instances[0].Service.CreateIndex <= left {
			t.Fatalf("got the instances %v, want one that has returned in maintenance", instances)
		}
		for _, c := range instances[0].Checks {
			if service := instances[0].Service.CreateIndex; c.IsMaintenance() && c.CreateIndex > service {
				t.Errorf("the maintenance has returned at the index %d, after the service at %d", c.CreateIndex, service)
			}
		}
	})
}

func TestRegistrationRestoresMaintenanceOfRemovedNode(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		o.run("1c1", "maint -enable -wait", 0)
		o.send("1s1", fmt.Sprintf(`PUT /v1/catalog/deregister {"Node":%q}`, s.Nodes["1c1"].Name))
		o.send("1c1", `PUT /v1/agent/service/register {"Name":"app"}`)
		s.Expect("at once", "1s1", "app.service", both)
	})
}
