package cluster_test

import (
	"testing"
	"time"

	"consul.internal/test/lab"
)

// TestAgentWithTakenName restarts an agent under the name of another one that runs.
func TestAgentWithTakenName(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := newSessionCluster(t)
		k.Must(register(k.Nodes["c1"], "web", 80))
		n := k.Add(lab.Spec{Key: "second", Join: []string{"s1", "s2", "s3"}})
		k.Must(k.Start(n))
		k.Must(register(n, "web", 81))
		time.Sleep(30 * time.Second)
		k.Must(k.Stop(n))
		n.Name = "c1"
		k.Must(k.Start(n))
		changed := func() bool {
			_, _, services := k.elected().Store.State().NodeServices(nil, "c1")
			return len(services) != 1 || services[0].Port != 80
		}
		if k.Await(30*time.Second, changed) {
			t.Fatal("the second agent has written into the node of the first")
		}
		before, _ := k.elected().Store.State().Node("c1")
		k.Must(k.Leave(n))
		if after, _ := k.elected().Store.State().Node("c1"); after != before {
			t.Errorf("the leave of the second agent has changed the node of the first to %+v", after)
		}
	})
}

// TestNameInOtherCase starts an agent whose name differs from that of a running one only in case, so both are in the pool.
func TestNameInOtherCase(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := newSessionCluster(t)
		k.Must(register(k.Nodes["c1"], "web", 80))
		st := k.elected().Store
		first, _ := st.State().Node("c1")
		n := k.Add(lab.Spec{Key: "second", Join: []string{"s1", "s2", "s3"}})
		n.Name = "C1"
		k.Must(k.Start(n))
		replaced := func() bool {
			now, _ := st.State().Node("c1")
			return now == nil || now.CreateIndex != first.CreateIndex || now.ID != first.ID
		}
		if k.Await(time.Minute, replaced) {
			t.Fatal("the node of the first agent was replaced")
		}
		k.Must(k.Stop(k.Nodes["c1"]))
		taken := func() bool {
			now, _ := st.State().Node("c1")
			return now != nil && now.Name == "C1"
		}
		if !k.Await(time.Minute, taken) {
			t.Error("the second agent has not got the name after the first has stopped")
		}
	})
}
