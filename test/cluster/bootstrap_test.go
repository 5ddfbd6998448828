//go:build linux

package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestBootstrap checks that three servers and two clients form one cluster in any start
// order. Only the first server has -bootstrap-expect, and all join the first.
func TestBootstrap(t *testing.T) {
	l := newLab(t, shape{servers: 3, clients: 2})
	for _, a := range l.clients {
		a.args = slices.DeleteFunc(a.args, func(s string) bool { return s == "-retry-join=s2" || s == "-retry-join=s3" })
	}
	var times []time.Duration
	for round := range rounds(2, 10) {
		order := l.agents()
		l.rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		var names []string
		begin := time.Now()
		for _, a := range order {
			names = append(names, a.name)
			a.start()
			pause(l.ctx, time.Duration(l.rand.Int64N(int64(500*time.Millisecond))))
		}
		if _, err := await(l.ctx, longWait, l.complete); err != nil {
			t.Fatalf("order %v: %v", names, err)
		}
		times = append(times, time.Since(begin))
		if err := l.oneCluster(); err != nil {
			t.Errorf("order %v: %v", names, err)
		}
		if round == 0 {
			l.checkCommands()
		}
		for _, a := range order {
			a.kill()
			if err := a.wipe(); err != nil {
				t.Fatal(err)
			}
		}
	}
	figures(t, "form in random order", times, "")
	for _, d := range times {
		if d > formLimit {
			t.Errorf("the cluster formed after %v, the limit is %v", d, formLimit)
		}
	}
}

// oneCluster returns nil when the files of all servers name the same cluster ID.
func (l *lab) oneCluster() error {
	_, err := await(l.ctx, requestTimeout, func(context.Context) error {
		var all []string
		for _, s := range l.servers {
			ids := s.clusterIDs()
			if len(ids) == 0 {
				return fmt.Errorf("%s has no cluster ID on its disk", s.name)
			}
			all = append(all, ids...)
		}
		slices.Sort(all)
		if len(slices.Compact(all)) != 1 {
			return fmt.Errorf("the servers have several cluster IDs: %v", all)
		}
		return nil
	})
	return err
}

// checkCommands checks the output of "consul members" and "consul operator raft
// list-peers".
func (l *lab) checkCommands() {
	l.t.Helper()
	c := l.clients[0]
	out, err := c.cli(l.ctx, "members")
	if err != nil || strings.Count(out, " alive ") != len(l.agents()) {
		l.t.Errorf("consul members: %v\n%s", err, out)
	}
	out, err = c.cli(l.ctx, "operator", "raft", "list-peers")
	if err != nil || strings.Count(out, " leader ") != 1 || strings.Count(out, " true ") != len(l.servers) {
		l.t.Errorf("consul operator raft list-peers: %v\n%s", err, out)
	}
}
