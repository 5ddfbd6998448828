//go:build linux

package sizes

import (
	"flag"
	"slices"
	"testing"
	"time"

	"consul.internal/test/harness"
)

var (
	rowFlag     = flag.Int("sizes.row", 0, "the row of the sizing table, as its number of instances")
	divisorFlag = flag.Int("sizes.divisor", 0, "the number by which the binary divides its limits on replies, if any")
	costsFlag   = flag.String("sizes.costs", "", "the directory for the costs of each row's requests")
)

// A row is a row of the sizing table, with the data that the test adds to it.
type row struct {
	machines, instances int
	memory              int64 // of a server
	large               int   // instances of the largest service
	tokens              int
	largeValue          int // bytes in each of largeValues keys
	watches             int
	observe             time.Duration // how long a phase watches a steady state
}

const (
	kb = 1000
	mb = 1 << 20
	gb = 1 << 30

	clientMemory = 128 * mb
)

// rows returns the sizing table. The smallest row is also meant for a binary whose limits are divided by 100.
func rows() []row {
	return []row{
		{100, 1000, 1 * gb, 100, 300, 5 * kb, 500, 10 * time.Second},
		{1000, 30_000, 2 * gb, 5000, 30_000, 500 * kb, 15_000, time.Minute},
		{10_000, 300_000, 8 * gb, 5000, 30_000, 500 * kb, 15_000, time.Minute},
	}
}

// isCompared reports whether TestGrowth needs the row's costs.
func (r row) isCompared() bool { return r.instances > rows()[0].instances }

func chosenRow(t *testing.T) row {
	if *rowFlag == 0 {
		harness.RunBy(t, "test-sizes", "it needs root, minutes and gigabytes")
	}
	i := slices.IndexFunc(rows(), func(r row) bool { return r.instances == *rowFlag })
	if i < 0 {
		t.Fatalf("the sizing table has no row with %d instances; choose 1000, 30000 or 300000", *rowFlag)
	}
	r, top := rows()[i], rows()[2]
	if *divisorFlag > 0 { // the limits that follow the memory must be to this row's data what they are to the top row's
		r.memory = top.memory * int64(*divisorFlag) * int64(r.instances) / int64(top.instances)
	}
	return r
}

// smallMemory returns what the small agent may use. With divided limits, it is to the large service what 128 MB are in the top row.
func (r row) smallMemory() int64 {
	if *divisorFlag == 0 {
		return clientMemory
	}
	return clientMemory * int64(*divisorFlag*r.large) / int64(rows()[2].large)
}

// TestRow starts two datacenters with the data of a row, and runs the parts that -run selects.
func TestRow(t *testing.T) {
	w := newWorld(t, chosenRow(t))
	w.part(t, "reads", w.sweepReads)
	w.part(t, "pages", w.sweepPages)
	w.part(t, "writes", w.sweepWrites)
	w.saveCosts(t)
	w.part(t, "watches", w.holdWatches)
	w.part(t, "removals", w.removeEverywhere)
	w.part(t, "disks", w.countDiskWrites)
	w.part(t, "flaps", w.flapChecks)
	w.part(t, "wan", w.countWANBytes)
	w.part(t, "readers", w.loadSmallAgent)
	w.part(t, "outage", w.stopFirstDatacenter) // last, because dc1 does not return
	for _, a := range w.agents() {
		t.Logf("%s: at most %d MB resident, of %d", a.name, a.peak/mb, a.memory/mb)
	}
}

// TestGrowth must come after TestRow, which records the costs.
func TestGrowth(t *testing.T) { judgeGrowth(t) }

// part runs a part of the test, and then the judgements that hold for every part.
func (w *world) part(t *testing.T, name string, run func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		w.revive(t)
		defer func() {
			for _, a := range w.agents() {
				a.judgeMemory(t)
				if a != w.small { // it may refuse what does not fit into its memory
					a.judgeRefusals(t)
				}
			}
		}()
		run(t)
	})
}
