package cluster_test

import (
	"fmt"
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
		k.Settle()
		k.Must(k.Stop(n))
		n.Name = "c1"
		k.Must(k.Start(n))
		k.Consistently(30*time.Second, "the first agent keeps its node", func() error {
			_, _, services := k.elected().Store.State().NodeServices(nil, "c1")
			if len(services) != 1 {
				return fmt.Errorf("it has %d services, want one", len(services))
			}
			if got := services[0].Port; got != 80 {
				return fmt.Errorf("its service has the port %d, want 80", got)
			}
			return nil
		})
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
		k.Consistently(time.Minute, "the first agent keeps its node", func() error {
			if now, _ := st.State().Node("c1"); now == nil || now.CreateIndex != first.CreateIndex || now.ID != first.ID {
				return fmt.Errorf("got %+v, want %+v", now, first)
			}
			return nil
		})
		k.Must(k.Stop(k.Nodes["c1"]))
		k.Eventually(time.Minute, "the second agent gets the name", func() error {
			if now, _ := st.State().Node("c1"); now == nil || now.Name != "C1" {
				return fmt.Errorf("got %+v, want the node C1", now)
			}
			return nil
		})
	})
}
