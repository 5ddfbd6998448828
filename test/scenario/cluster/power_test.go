package cluster_test

import (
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
			up := func() {
				for _, key := range keys {
					if err := c.Start(c.Nodes[key]); err != nil {
						t.Fatal(err)
					}
				}
			}
			up()
			w := writeNodes(c, c.Nodes["s2"], 1)
			time.Sleep(cut)
			for _, key := range keys {
				if err := c.Kill(c.Nodes[key]); err != nil {
					t.Fatal(err)
				}
			}
			w.halt()
			time.Sleep(cut % (300 * time.Millisecond))
			up()
			began := time.Now()
			if !c.Await(15*time.Second, func() bool { return c.Leader() != nil }) {
				t.Errorf("cut after %v: no leader within 15 s", cut)
				return
			}
			worst = max(worst, time.Since(began))
			if ids := c.ClusterIDs(); len(ids) != 1 {
				t.Errorf("cut after %v: cluster IDs %v", cut, ids)
			}
			if err := putNode(c, c.Nodes["s3"], "after"); err != nil {
				t.Errorf("cut after %v: %v", cut, err)
			}
			for _, n := range c.Running(true) {
				for _, name := range append(w.acked, "after") {
					if !c.Await(5*time.Second, func() bool { _, ok := n.Store.State().Node(name); return ok }) {
						t.Errorf("cut after %v: %s lacks %s", cut, n.Key, name)
					}
				}
			}
			if same(c) != "s1 s2 s3 hold the same" {
				t.Errorf("cut after %v: the servers differ", cut)
			}
		})
	}
	t.Logf("the slowest election ended %v after the restart", worst)
}
