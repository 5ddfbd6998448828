package bench_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// BenchmarkHTTP measures the CPU time of a server process for one read, as a multiple of what test/bare takes for the same
// bytes. The two take turns, and the result is the median of the rounds' ratios.
func BenchmarkHTTP(b *testing.B) {
	const rounds, perRound = 9, 12000
	addr := harness.Loopback(b)
	p := spawnLeader(b, harness.Binary(b), addr, b.TempDir())
	defer p.Kill(b)
	agent := addr + ":8500"
	for service, instances := range map[string]int{"few": 3, "many": 100} {
		for i := range instances {
			putBench(b, agent, "/v1/catalog/register", fmt.Sprintf(`{"Node": "%s%d", "Address": "10.0.0.%[2]d",
				"Service": {"Service": %[1]q, "Port": 80}, "Check": {"Name": "up", "ServiceID": %[1]q, "Status": "passing"}}`, service, i))
		}
	}
	putBench(b, agent, "/v1/kv/key", strings.Repeat("v", 100))
	paths := map[string]string{"key": "/v1/kv/key", "3-instances": "/v1/health/service/few", "100-instances": "/v1/health/service/many"}
	bare, barePID := startBare(b, agent, paths["key"], paths["3-instances"], paths["100-instances"])
	cost := func(host, path string, pid int) time.Duration {
		before := cpuTime(b, pid)
		get(b, "http://"+host+path, perRound)
		return cpuTime(b, pid) - before
	}
	for range b.N {
		for name, path := range paths {
			var ratios []float64
			var all time.Duration
			for range rounds {
				ours := cost(agent, path, p.Cmd.Process.Pid)
				ratios, all = append(ratios, float64(ours)/float64(cost(bare, path, barePID))), all+ours
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[rounds/2], name+"/bare")
			b.ReportMetric(float64(all.Microseconds())/(rounds*perRound), "CPU-us/"+name)
		}
	}
}

func putBench(b *testing.B, host, path, body string) {
	b.Helper()
	req, err := http.NewRequestWithContext(b.Context(), http.MethodPut, "http://"+host+path, strings.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
		b.Fatal(path, resp.Status, err)
	}
}

// startBare starts test/bare with the agent's present responses for some paths.
func startBare(b *testing.B, agent string, paths ...string) (host string, pid int) {
	program := filepath.Join(b.TempDir(), "bare")
	if out, err := exec.CommandContext(b.Context(), "go", "build", "-o", program, "consul.internal/test/bare").CombinedOutput(); err != nil {
		b.Fatalf("go build: %v\n%s", err, out)
	}
	host = harness.Loopback(b) + ":8500"
	cmd := exec.CommandContext(b.Context(), program, host)
	for _, path := range paths {
		cmd.Args = append(cmd.Args, "http://"+agent+path)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = cmd.Wait() }) // the benchmark's context has killed it
	harness.Await(b, "the bare server", func() bool {
		c, err := net.Dial("tcp", host)
		return err == nil && c.Close() == nil
	})
	return host, cmd.Process.Pid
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
