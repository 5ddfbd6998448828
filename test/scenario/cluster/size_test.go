package cluster_test

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

var (
	lossyNodes = flag.Int("cluster.lossy", 16, "number of nodes in TestLossKillsNobody")
)

// TestLossKillsNobody checks that with 10 % packet loss for ten minutes no live node
// turns critical in the catalog, even while gossip considers it failed. The failure of
// a node must still be detected within 15 s.
func TestLossKillsNobody(t *testing.T) {
	t.Parallel()
	harness.Heavy(t)
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		for i := range *lossyNodes {
			d := lab.Spec{Key: fmt.Sprintf("c%d", i-2), Memory: true, Join: []string{"s1"}}
			if i < 3 {
				d.Key, d.Server = fmt.Sprintf("s%d", i+1), true
			}
			if i == 0 {
				d.Expect = 3
			}
			if err := c.Start(c.Add(d)); err != nil {
				t.Fatal(err)
			}
		}
		server := c.Nodes["s2"]
		critical := func() (names []string) {
			out, err := rpc.Call(t.Context(), server.Caller, rpc.HealthState, &rpc.StateRequest{ReadOptions: stale(), State: catalog.Critical})
			if err != nil {
				t.Fatal(err)
			}
			for _, check := range out.Checks {
				names = append(names, check.Node)
			}
			return names
		}
		passing := func() int {
			out, err := rpc.Call(t.Context(), server.Caller, rpc.HealthState, &rpc.StateRequest{ReadOptions: stale(), State: catalog.Passing})
			if err != nil {
				t.Fatal(err)
			}
			return len(out.Checks)
		}
		c.Eventually(30*time.Second, "the cluster forms", func() error {
			if err := hasLeader(c)(); err != nil {
				return err
			}
			if got := passing(); got != *lossyNodes {
				return fmt.Errorf("%d of %d nodes are in the catalog", got, *lossyNodes)
			}
			return nil
		})
		c.Rule.Loss = 0.1
		c.Net.SetDefault(c.Rule)
		suspected, length := 0, harness.Size(2*time.Minute, 10*time.Minute)
		// Consistently would look too seldom for a node that is critical only for a moment.
		for began := time.Now(); time.Since(began) < length; time.Sleep(100 * time.Millisecond) {
			if names := critical(); len(names) > 0 {
				t.Fatalf("after %v: critical: %v", time.Since(began), names)
			}
			if alive(server) != *lossyNodes {
				suspected++
			}
		}
		victim := c.Nodes[fmt.Sprintf("c%d", *lossyNodes-3)]
		began := time.Now()
		if err := c.Kill(victim); err != nil {
			t.Fatal(err)
		}
		c.Eventually(15*time.Second, "a failure is detected", func() error {
			if got := critical(); len(got) != 1 {
				return fmt.Errorf("the critical nodes are %q, want only %s", got, victim.Name)
			}
			return nil
		})
		t.Logf("%d nodes: gossip had a failed member in %d of %d samples; a real failure was in the catalog after %v",
			*lossyNodes, suspected, length/(100*time.Millisecond), time.Since(began))
	})
}
