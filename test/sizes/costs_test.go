//go:build linux

package sizes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"consul.internal/test/harness"
)

// A cost is what one request has cost the agent that was asked.
type cost struct {
	CPU       time.Duration `json:",omitempty"` // measured only at the leader
	Collected bool          `json:",omitempty"` // CPU includes a garbage collection
	Allocated int64
	Reply     int64
	Scans     bool `json:",omitempty"` // the request reads data that grow with the row, whatever the size of its reply
}

// cpu returns the CPU time that the process has used.
func (a *agent) cpu() time.Duration {
	const scheduled = 2 // the clock that clock_getcpuclockid(3) returns
	var now unix.Timespec
	_ = unix.ClockGettime(int32(^a.Cmd.Process.Pid<<3|scheduled), &now) // judgeMemory reports a process that has ended
	return time.Duration(now.Nano())
}

// settle waits until the agents use less than a fifth of a core, for 10 s at most, and returns their CPU time.
func settle(ctx context.Context, window time.Duration, agents ...*agent) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for before := time.Duration(-1); ; pause(ctx, window) {
		var now time.Duration
		for _, a := range agents {
			now += a.cpu()
		}
		if (before >= 0 && now-before < window/5) || ctx.Err() != nil {
			return now
		}
		before = now
	}
}

// heap returns the bytes that the agent has allocated so far, and the number of its garbage collections.
func (a *agent) heap(ctx context.Context) (allocated, collections int64) {
	text := a.get(ctx, "/debug/pprof/heap?debug=1").text()
	return int64(numberAfter(text, "# TotalAlloc =")), int64(numberAfter(text, "# NumGC ="))
}

// measure runs ask, and adds its cost to those of the same name. Background work and garbage collections hit any request, and a
// collection costs in proportion to the whole heap. A repeatable request above the floors therefore runs again.
func (w *world) measure(t *testing.T, a *agent, name string, scans, repeatable bool, ask func() *answer) (got *answer) {
	const window = 5 * time.Millisecond
	ctx, timed, key := t.Context(), a == w.leader, a.name+": "+name
	for try := range 3 {
		c := cost{Scans: scans}
		if timed {
			settle(ctx, window, w.agents()...) // a busy neighbour slows down the same instructions
		}
		allocated, collections := a.heap(ctx)
		before, began := a.cpu(), time.Now()
		got = ask()
		took := time.Since(began)
		if took > 3*time.Second {
			t.Logf("%s took %v", got.asked, took.Round(time.Second))
		}
		if timed {
			c.CPU = settle(ctx, window, a) - before
		}
		allocatedAfter, collectionsAfter := a.heap(ctx)
		c.Allocated, c.Collected, c.Reply = allocatedAfter-allocated, timed && collectionsAfter > collections, got.size
		w.costs[key] = append(w.costs[key], c)
		c = least(w.costs[key])
		aboveFloor := c.Allocated > allocatedFloor || c.CPU > cpuFloor
		isWorthIt := took < 2*time.Second || (try == 0 && c.Allocated < 64*mb) // a long wait meets more background work
		if !repeatable || !aboveFloor || !isWorthIt || !w.isCompared() || (!timed && try > 0) {
			break
		}
	}
	return got
}

// least returns the lowest figures of some runs.
func least(runs []cost) cost {
	c := slices.MinFunc(runs, func(a, b cost) int { return cmp.Compare(a.CPU, b.CPU) })
	for _, run := range runs {
		c.Allocated = min(c.Allocated, run.Allocated)
	}
	return c
}

func costsFile(r row) string { return filepath.Join(*costsFlag, fmt.Sprint(r.instances, ".json")) }

func (w *world) saveCosts(t *testing.T) {
	if len(w.costs) > 0 {
		harness.Write(t, costsFile(w.row), string(harness.Good(json.MarshalIndent(w.costs, "", " "))(t)))
	}
}

// Below these costs, the agent's background work and the clock decide a figure.
const (
	cpuFloor       = 20 * time.Millisecond
	allocatedFloor = 2 * mb
)

// A growth says how many times as fast as its data a cost of a request has grown.
type growth struct {
	factor float64
	text   string
}

// growths compares the costs of two rows, whose catalogs differ by the factor scale. It returns the worst first.
func growths(small, large map[string][]cost, scale float64) (all []growth) {
	for name, runs := range large {
		if len(small[name]) == 0 {
			continue
		}
		// A later run may find the result in a cache, so the smaller row gets no more runs than the larger one.
		from, to := least(small[name][:min(len(runs), len(small[name]))]), least(runs)
		data := max(1, float64(to.Reply)/float64(max(1, from.Reply)))
		if to.Scans {
			data = max(data, scale)
		}
		add := func(what string, from, to, floor float64, unit string) {
			factor := to / max(from, floor) / data
			all = append(all, growth{factor, fmt.Sprintf("%.2f: %s of %s grows from %.1f to %.1f %s, and its data %.1f times",
				factor, what, name, from, to, unit, data)})
		}
		add("memory", float64(from.Allocated)/mb, float64(to.Allocated)/mb, allocatedFloor/mb, "MB")
		if to.CPU > 0 && (!to.Collected || from.Collected) {
			add("CPU", from.CPU.Seconds()*1e3, to.CPU.Seconds()*1e3, cpuFloor.Seconds()*1e3, "ms")
		}
	}
	slices.SortFunc(all, func(a, b growth) int { return cmp.Compare(b.factor, a.factor) })
	return all
}

const maxGrowth = 1.5

// judgeGrowth compares the costs that the sweeps of the two upper rows have recorded.
func judgeGrowth(t *testing.T) {
	middle, top := rows()[1], rows()[2]
	if chosenRow(t) != top {
		harness.RunBy(t, "test-sizes", "it compares the top row with the one below")
	}
	read := func(r row) (costs map[string][]cost) {
		text, err := os.ReadFile(costsFile(r))
		if err != nil {
			t.Fatalf("%v; run the row %d first", err, r.instances)
		}
		harness.Must(t, json.Unmarshal(text, &costs))
		return costs
	}
	all := growths(read(middle), read(top), float64(top.instances)/float64(middle.instances))
	if len(all) == 0 {
		t.Fatal("the two rows have no request in common")
	}
	for i, g := range all {
		if g.factor > maxGrowth {
			t.Errorf("%s; want at most %v", g.text, maxGrowth)
		} else if i < 5 {
			t.Log(g.text)
		}
	}
}

func TestGrowthIsJudged(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		from, to cost
		fails    bool
	}{
		"linear list":     {cost{CPU: s, Reply: mb}, cost{CPU: 12 * s, Reply: 10 * mb}, false},
		"quadratic list":  {cost{CPU: s, Reply: mb}, cost{CPU: 100 * s, Reply: 10 * mb}, true},
		"scan":            {cost{CPU: s, Reply: 9}, cost{CPU: 10 * s, Reply: 9, Scans: true}, false},
		"undeclared scan": {cost{Allocated: 5 * mb, Reply: 9}, cost{Allocated: 50 * mb, Reply: 9}, true},
		"noise":           {cost{CPU: s / 1000}, cost{CPU: s / 100}, false},
		"collection":      {cost{CPU: s / 1000}, cost{CPU: s, Collected: true}, false},
	} {
		worst := growths(map[string][]cost{name: {c.from}}, map[string][]cost{name: {c.to}}, 10)[0]
		if fails := worst.factor > maxGrowth; fails != c.fails {
			t.Errorf("%s; fails: %t, want %t", worst.text, fails, c.fails)
		}
	}
	cold, cached := cost{CPU: s}, cost{CPU: s / 100}
	for _, c := range []struct {
		runs  []cost
		fails bool
	}{{[]cost{cold}, false}, {[]cost{cold, cached}, false}, {[]cost{cold, cold}, true}} {
		worst := growths(map[string][]cost{"cached": {cold, cached}}, map[string][]cost{"cached": c.runs}, 10)[0]
		if fails := worst.factor > maxGrowth; fails != c.fails {
			t.Errorf("with %d runs: %s; fails: %t, want %t", len(c.runs), worst.text, fails, c.fails)
		}
	}
}
