//go:build linux

package operations

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
)

var (
	former   = flag.String("former", "", "the binary of the former release")
	pattern  = flag.String("only", "", "measure only the operations whose world/name matches this regular expression")
	rounds   = flag.Int("rounds", 5, "the number of measurements of each operation")
	idleTime = flag.Duration("idle", 20*time.Second, "the length of one measurement of idle agents")
	profiles = flag.String("profiles", "", "a directory for CPU profiles of the current agents, one for each operation")
)

// A world plans the agents and the operations of one lab. It starts nothing before start is called.
type world struct {
	name string
	plan func(*lab) (start func(), operations []operation)
}

func worlds() []world {
	return []world{
		{"read", reads}, {"write", writes}, {"acl", tokens}, {"agent", localState}, {"data", bulkData}, {"idle", idlers},
		{"small", features(featureSize{nodes: 5, records: 10, changes: 10})},
		{"large", features(featureSize{nodes: 1000, records: 10000, changes: 1000})},
	}
}

func TestOperations(t *testing.T) {
	if *former == "" {
		harness.RunBy(t, "bench-operations", "it measures two binaries for half an hour")
	}
	selected := harness.Good(regexp.Compile(*pattern))(t)
	var rows []row
	for _, w := range worlds() {
		t.Run(w.name, func(t *testing.T) { w.measure(t, selected, &rows) })
	}
	if len(rows) == 0 && !t.Failed() {
		t.Fatalf("no operation matches %q", *pattern)
	}
	harness.Must(t, report(os.Stdout, rows, consulRatios(t)))
}

// measure adds a row for each selected operation. It ends at the first wrong reply.
func (w world) measure(t *testing.T, selected *regexp.Regexp, rows *[]row) {
	before, now := newLab(t, *former, "127.0.1"), newLab(t, harness.Binary(t), "127.0.2")
	startBefore, operationsBefore := w.plan(before)
	startNow, operationsNow := w.plan(now)
	start := sync.OnceFunc(func() {
		startBefore()
		startNow()
	})
	for i, o := range operationsNow {
		r := row{name: w.name + "/" + o.name, isBytes: o.isBytes}
		if !selected.MatchString(r.name) {
			continue
		}
		start()
		r.former, r.current = alternate(t, operationsBefore[i], o)
		if *profiles != "" && !o.once {
			now.profile(r.name, o)
		}
		if t.Failed() {
			t.Fatalf("%s has failed", r.name)
		}
		*rows = append(*rows, r)
	}
}

// alternate returns the median costs of two copies of an operation. They take turns at going first.
func alternate(t *testing.T, a, b operation) (ofA, ofB cost) {
	var costsA, costsB []cost
	turns := []func(){func() { costsA = append(costsA, a.round()) }, func() { costsB = append(costsB, b.round()) }}
	for _, o := range []operation{a, b} {
		if o.begin != nil {
			o.begin()
		}
	}
	for round := 0; round < *rounds && !t.Failed() && (round == 0 || !a.once); round++ {
		var running sync.WaitGroup
		for _, turn := range turns {
			if a.idles {
				running.Go(turn)
			} else {
				turn()
			}
		}
		running.Wait()
		slices.Reverse(turns)
	}
	for _, o := range []operation{a, b} {
		if o.end != nil {
			o.end()
		}
	}
	return medianCost(costsA), medianCost(costsB)
}
