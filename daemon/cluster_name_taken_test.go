package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestAgentWithTakenName restarts an agent under the name of another one that runs.
func TestAgentWithTakenName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newSessionCluster(t)
		must(k, k.nodes["c1"].register("web", 80))
		n := k.add(spec{key: "second", join: []string{"s1", "s2", "s3"}})
		must(k, k.start(n))
		must(k, n.register("web", 81))
		time.Sleep(30 * time.Second)
		must(k, k.stop(n))
		n.name = "c1"
		must(k, k.start(n))
		changed := func() bool {
			_, _, services := k.elected().d.Store().State().NodeServices(nil, "c1")
			return len(services) != 1 || services[0].Port != 80
		}
		if k.await(30*time.Second, changed) {
			t.Fatal("the second agent has written into the node of the first")
		}
		before, _ := k.elected().d.Store().State().Node("c1")
		must(k, k.leave(n))
		if after, _ := k.elected().d.Store().State().Node("c1"); after != before {
			t.Errorf("the leave of the second agent has changed the node of the first to %+v", after)
		}
	})
}

// TestNameInOtherCase starts an agent whose name differs from that of a running one only in case, so both are in the pool.
func TestNameInOtherCase(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newSessionCluster(t)
		must(k, k.nodes["c1"].register("web", 80))
		st := k.elected().d.Store()
		first, _ := st.State().Node("c1")
		n := k.add(spec{key: "second", join: []string{"s1", "s2", "s3"}})
		n.name = "C1"
		must(k, k.start(n))
		replaced := func() bool {
			now, _ := st.State().Node("c1")
			return now == nil || now.CreateIndex != first.CreateIndex || now.ID != first.ID
		}
		if k.await(time.Minute, replaced) {
			t.Fatal("the node of the first agent was replaced")
		}
		must(k, k.stop(k.nodes["c1"]))
		taken := func() bool {
			now, _ := st.State().Node("c1")
			return now != nil && now.Name == "C1"
		}
		if !k.await(time.Minute, taken) {
			t.Error("the second agent has not got the name after the first has stopped")
		}
	})
}
