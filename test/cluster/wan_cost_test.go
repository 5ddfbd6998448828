//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

// TestWANCost measures idle branches and their hub for the sizing page. The traffic includes the IP and TCP headers.
func TestWANCost(t *testing.T) {
	needPaths(t)
	const (
		month         = 30 * 24 * time.Hour
		mostPerMinute = 150_000 // bytes of one branch
	)
	counts := []int{1, 5, 10, 20}
	sites := slices.Repeat([]site{{servers: 1}}, 1+slices.Max(counts))
	e := &ends{wan: newWAN(t, hubDelay, sites...), layout: asBranch, binary: harness.Binary(t), title: "cost"}
	hub, branches := e.servers[0], e.servers[1:]
	hub.lab = e.dcs[0] // which gets the token
	e.found()
	hub.start()
	hub.awaitWrite()
	enrolled := 0
	for _, n := range counts {
		for ; enrolled < n; enrolled++ {
			e.enrol(branches[enrolled], hub, fmt.Sprintf("-branch=dc%d", enrolled+2))
			branches[enrolled].start()
		}
		pause(e.ctx, 45*time.Second) // until the gossip and the connections of the start have ended
		e.insist("all branches are alive", func(ctx context.Context) error {
			if alive, err := hub.aliveWANMembers(ctx); err != nil || len(alive) != n+1 {
				return fmt.Errorf("the hub lists %v: %w", alive, err)
			}
			return nil
		})
		began, bytes, cpu := time.Now(), e.traffic().Bytes, cpuTime(t, hub.process())
		pause(e.ctx, span(time.Minute, 5*time.Minute))
		took := time.Since(began).Seconds()
		perSecond := float64(e.traffic().Bytes-bytes) / float64(n) / took
		figures(t, fmt.Sprintf("cost: %d idle branches", n), nil, "branch-KB-a-minute=%.0f branch-GB-a-month=%.1f hub-core=%.2f%% hub-MiB=%d",
			perSecond*60/1e3, perSecond*month.Seconds()/1e9, 100*(cpuTime(t, hub.process())-cpu).Seconds()/took,
			harness.Good(hub.process().RSS())(t)>>20)
		if perSecond*60 > mostPerMinute {
			t.Errorf("each of %d idle branches causes %.0f bytes a minute, want at most %d", n, perSecond*60, mostPerMinute)
		}
	}
}

// cpuTime returns how long the threads of a process have run.
func cpuTime(t *testing.T, p *rig.Process) (sum time.Duration) {
	for _, file := range harness.Good(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.Pid())))(t) {
		var ran time.Duration
		harness.Good(fmt.Sscan(string(harness.Good(os.ReadFile(file))(t)), &ran))(t)
		sum += ran
	}
	return sum
}
