//go:build linux

package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"consul.internal/test/harness"
)

// An operation is one row of the table, in one lab.
type operation struct {
	name       string
	round      func() cost
	begin, end func() // run before the first round and after the last; optional
	once       bool   // the operation cannot be repeated
	idles      bool   // both labs can be measured at the same time
	isBytes    bool   // the amount is memory
}

// cost is what one operation has used, or one second of idling.
type cost struct {
	amount float64 // CPU time in µs, or bytes of memory
	wait   float64 // the median duration in ms
	disk   float64 // bytes written
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return (values[len(values)/2] + values[(len(values)-1)/2]) / 2
}

func medianCost(all []cost) cost {
	var amounts, waits, disks []float64
	for _, c := range all {
		amounts, waits, disks = append(amounts, c.amount), append(waits, c.wait), append(disks, c.disk)
	}
	return cost{median(amounts), median(waits), median(disks)}
}

// numberAfter returns the number that follows a label in text, or 0.
func numberAfter(text, label string) (n float64) {
	_, rest, _ := strings.Cut(text, label)
	_, _ = fmt.Sscan(rest, &n)
	return n
}

// procNumber returns a figure from a file of the agent's process.
func (a *agent) procNumber(file, label string) float64 {
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(a.Cmd.Process.Pid), file))
	a.lab.check(err)
	return numberAfter(string(text), label)
}

// total returns what the lab's processes have used so far, including those that have ended.
func (l *lab) total() cost {
	l.mu.Lock()
	sum := l.ended
	l.mu.Unlock()
	for _, a := range l.agents {
		if a.running() {
			var used unix.Timespec
			l.check(unix.ClockGettime(int32(^a.Cmd.Process.Pid<<3|2), &used)) // the ID of the process's CPU clock
			sum.amount += float64(used.Nano()) / 1e3
			sum.disk += a.procNumber("io", "\nwrite_bytes:")
		}
	}
	return sum
}

// used runs work, and returns the lab's cost for each of the operations that work counts.
func (l *lab) used(work func() (operations float64)) cost {
	before := l.total()
	n := work()
	after := l.total()
	return cost{amount: (after.amount - before.amount) / n, disk: max(0, after.disk-before.disk) / n}
}

// parallel calls do for n numbers from first on, and returns the durations in ms. It stops at a failure.
func (l *lab) parallel(first, n, clients int, do func(i int)) []float64 {
	var next atomic.Int64
	var running sync.WaitGroup
	durations := make([]float64, n)
	for range clients {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && !l.t.Failed(); i = int(next.Add(1)) - 1 {
				began := time.Now()
				do(first + i)
				durations[i] = time.Since(began).Seconds() * 1e3
			}
		})
	}
	running.Wait()
	return durations
}

// timed returns an operation that calls do n times in each round, with new numbers. prepare is called for the same numbers before the
// measurement. If n is 1, all calls run on the test's goroutine, so they may start agents.
func (l *lab) timed(name string, n, clients int, do func(i int), prepare ...func(i int)) operation {
	next := 0
	calls := func(count, clients int, do func(i int)) []float64 {
		if n > 1 {
			return l.parallel(next, count, clients, do)
		}
		began := time.Now()
		do(next)
		return []float64{time.Since(began).Seconds() * 1e3}
	}
	round := func(count int) cost {
		for _, p := range prepare {
			calls(count, min(count, 8), p)
		}
		var durations []float64
		c := l.used(func() float64 {
			durations = calls(count, clients, do)
			return float64(count)
		})
		next, c.wait = next+count, median(durations)
		return c
	}
	o := operation{name: name, round: func() cost { return round(n) }}
	if n >= 5 {
		o.begin = func() { round(max(1, min(clients, n/2))) } // opens the connections, and fills the caches
	}
	return o
}

// idle returns an operation that measures a second without requests.
func (l *lab) idle(name string, start func()) operation {
	round := func() cost {
		return l.used(func() float64 {
			l.pause(*idleTime)
			return idleTime.Seconds()
		})
	}
	begin := func() {
		start()
		l.pause(*idleTime / 2)
	}
	return operation{name: name, begin: begin, round: round, idles: true}
}

// heap returns an operation that measures the growth of an agent's live heap for each of the n objects that fill creates.
func (a *agent) heap(name string, n int, fill func()) operation {
	size := func() float64 {
		a.get("/debug/pprof/heap?gc=1")
		return numberAfter(a.get("/debug/pprof/heap?gc=1&debug=1"), "# HeapAlloc =")
	}
	return operation{name: name, once: true, isBytes: true, round: func() cost {
		before := size()
		fill()
		return cost{amount: (size() - before) / float64(n)}
	}}
}

// profile saves a CPU profile of each agent while an operation repeats.
func (l *lab) profile(name string, o operation) {
	const length = 5 * time.Second
	var fetching sync.WaitGroup
	defer fetching.Wait()
	for _, a := range l.agents {
		if a.running() {
			file := filepath.Join(*profiles, strings.NewReplacer("/", "_", " ", "_", ",", "").Replace(name+"."+a.name))
			fetching.Go(func() { harness.Write(l.t, file, a.get(fmt.Sprint("/debug/pprof/profile?seconds=", length.Seconds()))) })
		}
	}
	for began := time.Now(); time.Since(began) < length && !l.t.Failed(); {
		o.round()
	}
}
