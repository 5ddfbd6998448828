package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestPowerCutWhileForming kills all servers at different moments of their first two
// seconds and restarts them. They must form one cluster with all acknowledged writes.
func TestPowerCutWhileForming(t *testing.T) {
	t.Parallel()
	step := 200 * time.Millisecond
	if harness.Race || testing.Short() {
		step = 600 * time.Millisecond
	}
	if *allOrders {
		step = 20 * time.Millisecond
	}
	var worst time.Duration
	for cut := 20 * time.Millisecond; cut < 1800*time.Millisecond; cut += step {
		lab.Bubble(t, func(t *testing.T) {
			c := lab.NewCluster(t)
			keys := []string{"s1", "s2", "s3"}
			for _, key := range keys {
				d := lab.Spec{Key: key, Server: true, Join: keys}
				if key == "s1" {
					d.Expect = 3
				}
				c.Add(d)
			}
			c.Up(keys...)
			w := writeNodes(c, c.Nodes["s2"], 1)
			time.Sleep(cut)
			c.Down(keys...)
			w.halt()
			time.Sleep(cut % (300 * time.Millisecond)) // the length of the outage
			c.Up(keys...)
			began := time.Now()
			what := fmt.Sprint("cut after ", cut)
			c.Eventually(15*time.Second, what, hasLeader(c))
			worst = max(worst, time.Since(began))
			if ids := c.ClusterIDs(); len(ids) != 1 {
				t.Errorf("cut after %v: cluster IDs %v", cut, ids)
			}
			if err := putNode(c, c.Nodes["s3"], "after"); err != nil {
				t.Errorf("cut after %v: %v", cut, err)
			}
			for _, n := range c.Running(true) {
				c.Eventually(5*time.Second, what, storesNodes(n, w.acked...), storesNodes(n, "after"))
			}
			if same(c) != "s1 s2 s3 hold the same" {
				t.Errorf("cut after %v: the servers differ", cut)
			}
		})
	}
	t.Logf("the slowest election ended %v after the restart", worst)
}
