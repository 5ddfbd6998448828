package ui

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// cpu returns the processor time that the agent has used.
func (a *agent) cpu() (used time.Duration) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", a.Cmd.Process.Pid))
	if err != nil {
		a.t.Fatal(err)
	}
	for _, field := range strings.Fields(string(stat))[13:15] { // utime and stime
		ticks, err := strconv.Atoi(field)
		if err != nil {
			a.t.Fatal(err)
		}
		used += time.Duration(ticks) * 10 * time.Millisecond
	}
	return used
}

// TestLarge measures the list of 10,000 services on 10,000 nodes with a change each second.
func TestLarge(t *testing.T) {
	harness.Need(t, "chromium", "chromedriver")
	a := newAgents(t, "", "", func([]string) (string, string) { return "alpha", "server = true bootstrap_expect = 1" })[0]
	a.awaitLeader("dc1")
	check := func(i int, status string) string {
		return fmt.Sprintf(`{"Check":{"Verb":"set","Check":{"Node":"n%05d","CheckID":"up","Name":"up","ServiceID":"s","Status":%q}}}`, i, status)
	}
	var ops []string
	for i := range 10000 {
		ops = append(ops, fmt.Sprintf(`{"Node":{"Verb":"set","Node":{"Node":"n%05d","Address":"127.0.0.9"}}},
			{"Service":{"Verb":"set","Node":"n%05[1]d","Service":{"ID":"s","Service":"service-%05[1]d","Tags":["http","v1"]}}},%s`, i, check(i, "passing")))
		if len(ops) == 20 {
			a.put("/v1/txn", "["+strings.Join(ops, ",")+"]")
			ops = nil
		}
	}
	changed := 0
	// share makes one more service fail each second, and returns the agent's use of a core.
	share := func(seconds int) float64 {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		before, began := a.cpu(), time.Now()
		for range seconds {
			<-tick.C
			changed++
			a.put("/v1/txn", "["+check(changed*70, "critical")+"]")
		}
		return 100 * float64(a.cpu()-before) / float64(time.Since(began))
	}
	b := newBrowser(t, false, 1280, 860)
	b.tolerated = "favicon.ico"
	b.open(a.url("/ui/.static/icon.svg")) // starts the browser's processes
	unseen := share(15)

	b.open(a.url("/ui/dc1/services"))
	var ready float64
	b.run(`getSelection().selectAllChildren(document.querySelector('td.first a[href$="00003"]'));
		return performance.getEntriesByType('navigation')[0].domContentLoadedEventEnd`, &ready)
	one := share(60)
	b.sees("75 down")
	b.await("the selection", `return String(getSelection()) === 'service-00003'`)
	var updates int
	b.run(`return performance.getEntriesByType('resource').filter(r => r.name.includes('.live=')).length`, &updates)

	var viewers sync.WaitGroup
	t.Cleanup(viewers.Wait)
	for range 9 {
		viewers.Go(func() { view(t, a.url("/ui/dc1/services")) })
	}
	ten := share(30)
	t.Logf("interactive after %.0f ms, %d updates; "+
		"the whole agent uses %.2f %% of a core without viewers, %.2f %% with one, %.2f %% with ten", ready, updates, unseen, one, ten)
	if ready > 1000 || one > 2 {
		t.Error("want at most 1000 ms, and 2 % with one viewer")
	}
	for _, page := range []string{"nodes", "overview", "changes", "search?q=999"} {
		b.open(a.url("/ui/dc1/" + page))
		b.run(`return performance.getEntriesByType('navigation')[0].domContentLoadedEventEnd`, &ready)
		t.Logf("%s: %.0f ms", page, ready)
	}
}

// view follows a page as its script does, until the test ends.
func view(t *testing.T, page string) {
	for seen := "new"; ; {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, page+"?.live="+seen, nil)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			if t.Context().Err() == nil {
				t.Error(err)
			}
			return
		}
		_, _ = io.Copy(io.Discard, answer.Body) // so that the connection is used again
		_ = answer.Body.Close()
		seen = answer.Header.Get("X-Live")
	}
}
