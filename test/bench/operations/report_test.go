//go:build linux

package operations

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"

	"consul.internal/test/harness"
)

// The goals, as ratios of CPU time. The first two leave room for noise.
const (
	formerGoal = 1.1
	consulGoal = 1.2
	meanGoal   = 0.4
)

// exempt lists the operations that may cost more than in Consul. docs/internals/performance.md has the reasons.
var exempt = []string{"read/metrics", "read/agent self", "agent/check over HTTPS"}

// row is the result of one operation.
type row struct {
	name            string
	isBytes         bool
	former, current cost
}

func (r row) ratio() float64 { return r.current.amount / r.former.amount }

// consulRatios returns the recorded costs of the former release, as ratios to Consul's.
func consulRatios(t *testing.T) map[string]float64 {
	ratios := map[string]float64{}
	for line := range strings.Lines(string(harness.Good(os.ReadFile("testdata/consul.txt"))(t))) {
		if number, name, _ := strings.Cut(strings.TrimSpace(line), " "); number != "#" {
			ratios[name] = harness.Good(strconv.ParseFloat(number, 64))(t)
		}
	}
	return ratios
}

// report prints the rows, the worst beside Consul first. A missed goal is marked, and is no error.
func report(to io.Writer, rows []row, recorded map[string]float64) error {
	toConsul := func(r row) float64 { return recorded[r.name] * r.ratio() }
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(toConsul(b), toConsul(a)) })
	table := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "operation\tto Consul\tto former\tCPU in µs, former / current\twait in ms\tdisk bytes\t")
	var logs, compared float64
	for _, r := range rows {
		consul, unit, verdict := "", "", ""
		if recorded[r.name] > 0 {
			consul, logs, compared = fmt.Sprintf("%.2f", toConsul(r)), logs+math.Log(toConsul(r)), compared+1
		}
		if r.isBytes {
			unit = " bytes"
		}
		if r.ratio() > formerGoal || (toConsul(r) > consulGoal && !slices.Contains(exempt, r.name)) {
			verdict = "missed"
		}
		fmt.Fprintf(table, "%s\t%s\t%.2f\t%.0f / %.0f%s\t%.3g / %.3g\t%.0f / %.0f\t%s\n", r.name, consul, r.ratio(),
			r.former.amount, r.current.amount, unit, r.former.wait, r.current.wait, r.former.disk, r.current.disk, verdict)
	}
	if compared > 0 {
		fmt.Fprintf(table, "\nThe geometric mean of %.0f operations is %.2f of Consul's cost. The goal for all is %.1f.\n",
			compared, math.Exp(logs/compared), meanGoal)
	}
	return table.Flush()
}

func TestReport(t *testing.T) {
	var got strings.Builder
	rows := []row{
		{name: "halved", former: cost{amount: 100}, current: cost{amount: 50}},
		{name: "dear", former: cost{amount: 100}, current: cost{amount: 100}},
		{name: "ours, slower", former: cost{amount: 100}, current: cost{amount: 120}},
	}
	harness.Must(t, report(&got, rows, map[string]float64{"halved": 0.25, "dear": 2}))
	lines := strings.Split(got.String(), "\n")
	for i, want := range []string{
		"dear 2.00 1.00 100 / 100 0 / 0 0 / 0 missed", "halved 0.12 0.50 100 / 50 0 / 0 0 / 0", "ours, slower 1.20 100 / 120 0 / 0 0 / 0 missed",
		"", "The geometric mean of 2 operations is 0.50 of Consul's cost. The goal for all is 0.4.",
	} {
		if line := strings.Join(strings.Fields(lines[i+1]), " "); line != want {
			t.Errorf("line %d of the report is %q, want %q", i+1, line, want)
		}
	}
}

func TestEachRatioHasItsOperation(t *testing.T) {
	ratios := consulRatios(t)
	for _, w := range worlds() {
		_, operations := w.plan(newLab(t, "", ""))
		for _, o := range operations {
			delete(ratios, w.name+"/"+o.name)
		}
	}
	if len(ratios) > 0 {
		t.Errorf("no world has these operations of testdata/consul.txt: %v", ratios)
	}
}
