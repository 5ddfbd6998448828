package cluster_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

var allOrders = flag.Bool("cluster.all", false,
	"form the cluster in all 120 start orders, with data directories too; else in every fifth, in memory")

// formTime is the longest time that a cluster may take to form after its last agent has
// started.
const formTime = 15 * time.Second

func orders(keys []string) [][]string {
	if len(keys) <= 1 {
		return [][]string{slices.Clone(keys)}
	}
	var out [][]string
	for i := range keys {
		rest := slices.Concat(keys[:i], keys[i+1:])
		for _, o := range orders(rest) {
			out = append(out, append([]string{keys[i]}, o...))
		}
	}
	return out
}

// TestFormsInEveryOrder checks that a typical docker-compose setup forms one cluster in
// any start order, at once or with pauses. It has three servers, of which one sets
// bootstrap_expect, and two clients; all join the first server.
func TestFormsInEveryOrder(t *testing.T) {
	t.Parallel()
	all := orders([]string{"s1", "s2", "s3", "c1", "c2"})
	if len(all) != 120 {
		t.Fatalf("%d orders", len(all))
	}
	var worst time.Duration
	ran := 0
	every := 5
	if harness.Race || testing.Short() {
		every = 20
	}
	for i, order := range all {
		if !*allOrders && i%every != 0 {
			continue
		}
		// With pauses, agents also try to join machines that have not started yet.
		pause := []time.Duration{0, 300 * time.Millisecond, 2 * time.Second}[i%3]
		carrier := fmt.Sprintf("s%d", 1+i/3%3) // the server that sets bootstrap_expect
		lab.Bubble(t, func(t *testing.T) {
			took := form(t, order, carrier, pause, !*allOrders)
			worst = max(worst, took)
			ran++
		})
	}
	t.Logf("%d start orders, the slowest formed %v after its last start", ran, worst.Round(10*time.Millisecond))
}

func form(t *testing.T, order []string, carrier string, pause time.Duration, memory bool) time.Duration {
	what := fmt.Sprintf("order %s, pause %v, %s expects", strings.Join(order, " "), pause, carrier)
	c := lab.NewCluster(t)
	for _, key := range []string{"s1", "s2", "s3", "c1", "c2"} {
		d := lab.Spec{Key: key, Server: key[0] == 's', Memory: memory, Join: []string{"s1"}}
		if key == carrier {
			d.Expect = 3
		}
		c.Add(d)
	}
	for i, key := range order {
		if i > 0 {
			time.Sleep(pause)
		}
		if err := c.Start(c.Nodes[key]); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	voters := []string{"s1 voter", "s2 voter", "s3 voter"}
	complete := "c1 passing|c2 passing|s1 passing consul|s2 passing consul|s3 passing consul"
	c.Eventually(formTime, what, func() error {
		if len(c.ClusterIDs()) > 1 {
			t.Fatalf("%s: two clusters", what)
		}
		if err := hasLeader(c)(); err != nil {
			return err
		}
		for _, n := range c.Running(false) {
			if err := seesAlive(n, 5)(); err != nil {
				return err
			}
			if got := peers(c, n); !slices.Equal(got, voters) {
				return fmt.Errorf("%s has the raft servers %q, want %q", n.Key, got, voters)
			}
		}
		nodes, err := catalogAt(c, c.Nodes["c2"], rpc.Default)
		if got := strings.Join(nodes, "|"); err == nil && got != complete {
			return fmt.Errorf("the catalog is %q, want %q", got, complete)
		}
		return err
	})
	took := time.Since(began)
	if ids := c.ClusterIDs(); len(ids) != 1 {
		t.Errorf("%s: cluster IDs %v", what, ids)
	}
	return took
}
