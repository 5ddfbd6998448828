package bench_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const (
	// manyWatchers is the number of blocking queries on the one key.
	manyWatchers = 2000
	// watcherRounds is the number of measured changes of the key on each server.
	watcherRounds = 9
)

// maxWatcherMemory limits the memory of a blocked query, as a multiple of the floor. One more page of stack exceeds it.
const maxWatcherMemory = 2.7

// BenchmarkWatchers blocks 2,000 queries on one key of a server process and changes the
// key. It reports the memory of each blocked query, the time from the writer's answer
// to the last query's answer, and the CPU time of each answer. The floor metrics are
// those of test/bare, which sends the same bytes when a channel is closed. The
// two servers take turns, because the speed of a shared machine changes within seconds.
func BenchmarkWatchers(b *testing.B) {
	for range b.N {
		watchers(b)
	}
}

func watchers(b *testing.B) {
	addr := harness.Loopback(b)
	p := spawnLeader(b, harness.Binary(b), addr, b.TempDir())
	defer p.Kill(b)
	real := &watchedKey{addr: addr + ":8500", pid: p.Cmd.Process.Pid}
	real.do(b, http.MethodPut, "changed")
	bare := new(watchedKey)
	bare.addr, bare.pid = startBare(b, real.addr, "/v1/kv/watched")
	real.dial(b)
	bare.dial(b)
	for round := range watcherRounds {
		bare.round(b, round)
		real.round(b, round)
	}
	real.report(b, "")
	bare.report(b, "floor-")
	b.ReportMetric(float64(real.woken[watcherRounds/2])/float64(bare.woken[watcherRounds/2]), "last-woken/floor")
	b.ReportMetric(float64(real.served.Microseconds())/(watcherRounds*manyWatchers), "CPU-us/answer")
	if ratio := float64(real.memory) / float64(bare.memory); ratio > maxWatcherMemory {
		b.Errorf("a blocked query takes %.2f times the floor's memory, and the limit is %v; look for larger stack frames", ratio, maxWatcherMemory)
	}
}

// watchedKey is a server with one key, and the connections whose queries are blocked on
// it.
type watchedKey struct {
	addr   string
	pid    int
	conns  []net.Conn
	writer http.Client

	memory int             // KiB that the blocked queries of the first round use
	woken  []time.Duration // time until the last answer of each round
	served time.Duration   // CPU time of the server process
}

func (w *watchedKey) dial(b *testing.B) {
	for range manyWatchers {
		c, err := net.Dial("tcp", w.addr)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = c.Close() })
		w.conns = append(w.conns, c)
	}
}

// do sends a request for the key and returns the X-Consul-Index of the answer.
func (w *watchedKey) do(b *testing.B, method, value string) (index string) {
	b.Helper()
	req, err := http.NewRequestWithContext(b.Context(), method, "http://"+w.addr+"/v1/kv/watched", strings.NewReader(value))
	if err != nil {
		b.Fatal(err)
	}
	resp, err := w.writer.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		b.Fatal(resp.Status, err)
	}
	return resp.Header.Get("X-Consul-Index")
}

// round blocks a query on every connection, changes the key and measures the answers.
func (w *watchedKey) round(b *testing.B, round int) {
	w.do(b, http.MethodPut, fmt.Sprint(round))
	index := w.do(b, http.MethodGet, "")
	if round == 0 {
		idle(b, w.pid)
		w.memory = -lab.RSS(b, w.pid)
	}
	for _, c := range w.conns {
		if _, err := fmt.Fprintf(c, "GET /v1/kv/watched?index=%s&wait=5m HTTP/1.1\r\nHost: consul\r\n\r\n", index); err != nil {
			b.Fatal(err)
		}
	}
	idle(b, w.pid) // until all queries are blocked
	if round == 0 {
		w.memory += lab.RSS(b, w.pid)
	}
	ends := make([]time.Time, len(w.conns))
	served := cpuTime(b, w.pid)
	var wg sync.WaitGroup
	for i, c := range w.conns {
		wg.Go(func() {
			if err := readAnswer(c); err != nil {
				b.Error(err)
			}
			ends[i] = time.Now()
		})
	}
	runtime.Gosched()
	w.do(b, http.MethodPut, "changed"+fmt.Sprint(round))
	changed := time.Now()
	wg.Wait()
	w.served += cpuTime(b, w.pid) - served
	w.woken = append(w.woken, slices.MaxFunc(ends, time.Time.Compare).Sub(changed))
}

// readAnswer reads one response and checks its status and body.
func readAnswer(c net.Conn) error {
	resp, err := http.ReadResponse(bufio.NewReaderSize(c, 512), nil)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || !strings.Contains(string(body), "watched")) {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return err
}

func (w *watchedKey) report(b *testing.B, prefix string) {
	slices.Sort(w.woken)
	b.ReportMetric(float64(w.memory)/manyWatchers, prefix+"KiB/watcher")
	b.ReportMetric(float64(w.woken[len(w.woken)/2].Microseconds())/1000, prefix+"last-woken-ms(median)")
	b.ReportMetric(float64(w.woken[len(w.woken)-1].Microseconds())/1000, prefix+"last-woken-ms(worst)")
}

// idle waits until a process uses at most 10 ms of CPU time in 300 ms.
func idle(b *testing.B, pid int) {
	b.Helper()
	for before := time.Duration(-1); ; {
		used := cpuTime(b, pid)
		if used-before <= 10*time.Millisecond && before >= 0 {
			return
		}
		before = used
		<-time.After(300 * time.Millisecond)
	}
}
