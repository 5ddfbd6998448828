package bench_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// BenchmarkReads measures the CPU time of all servers for one read in each consistency
// mode, at the leader and at a follower. It reports medians of short, alternating
// rounds.
func BenchmarkReads(b *testing.B) {
	for range b.N {
		reads(b)
	}
}

func reads(b *testing.B) {
	const rounds, perRound = 9, 4000
	bin := harness.Binary(b)
	var servers []*lab.Process
	for i := range 3 {
		args := []string{"-bootstrap-expect=3", fmt.Sprintf("-node=s%d", i), "-log-level=warn"}
		if i > 0 {
			args = append(args, "-retry-join="+servers[0].Addr)
		}
		servers = append(servers, lab.Spawn(b, bin, harness.Loopback(b), b.TempDir(), args...))
	}
	harness.Await(b, "a leader", func() bool {
		_, err := servers[0].Register("web")
		return err == nil
	})
	slices.SortFunc(servers, func(x, y *lab.Process) int { // the leader comes first
		if x.Leader() == x.Addr+":8300" {
			return -1
		}
		return 1
	})
	all := func() (sum time.Duration) {
		for _, s := range servers {
			sum += cpuTime(b, s.Cmd.Process.Pid)
		}
		return sum
	}
	modes := []string{"stale", "default", "consistent"}
	costs := map[string][]float64{}
	for range rounds {
		for i, at := range []string{"leader", "follower"} {
			for _, mode := range modes {
				before := all()
				get(b, "http://"+servers[i].Addr+":8500/v1/health/service/web?"+mode, perRound)
				costs[at+"-"+mode] = append(costs[at+"-"+mode], float64((all()-before).Microseconds())/perRound)
			}
		}
	}
	median := map[string]float64{}
	for what, list := range costs {
		slices.Sort(list)
		median[what] = list[len(list)/2]
		b.ReportMetric(median[what], "cpu-us/"+what)
	}
	b.ReportMetric(median["leader-default"]/median["leader-stale"], "default/stale")
	for _, s := range servers {
		s.Kill(b)
	}
}

// get requests url the given number of times over four connections.
func get(b *testing.B, url string, times int) {
	b.Helper()
	const callers = 4
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	defer client.CloseIdleConnections()
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range times / callers {
				r, err := client.Get(url)
				if err != nil {
					b.Error(err)
					return
				}
				_, err = io.Copy(io.Discard, r.Body)
				_ = r.Body.Close()
				if err != nil || r.StatusCode != http.StatusOK {
					b.Errorf("status %d: %v", r.StatusCode, err)
					return
				}
			}
		})
	}
	wg.Wait()
}
