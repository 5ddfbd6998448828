//go:build linux

package main

import (
	"net/netip"
	"testing"
	"time"
)

func TestJudge(t *testing.T) {
	const ms = time.Millisecond
	usual := setting{ratio: 3}
	with := func(id streamID, t tally) (s sample) {
		s.dns[id] = t
		return s
	}
	slowedNSD := sample{dns: tallies{atNSD: {P99: 10 * ms}, atServer: {P99: 20 * ms}}}
	for _, c := range []struct {
		name           string
		setting        setting
		load           load
		rounds         []sample
		before         *sample
		faults, misses int
		stalls         int
	}{
		{name: "NSD counts as 4 ms", setting: usual, rounds: []sample{with(atServer, tally{P99: 12 * ms})}},
		{name: "above the ratio", setting: usual, rounds: []sample{with(atClient, tally{P99: 13 * ms})}, misses: 1},
		{name: "one slow round", setting: usual, rounds: []sample{with(atServer, tally{P99: 50 * ms}), {}, {}}},
		{name: "a loss in one round", setting: usual, rounds: []sample{with(atServer, tally{Lost: 1}), {}, {}}, faults: 1},
		{name: "a late answer in one round", setting: usual, rounds: []sample{with(atServer, tally{Late: 1}), {}, {}}, stalls: 1},
		{name: "a stale answer", rounds: []sample{with(atClient, tally{Stale: 1})}, misses: 1},
		{name: "stale within R3", load: load{staleFor: 5 * time.Second}, rounds: []sample{with(atClient, tally{Stale: 10000})}},
		{name: "stale beyond R3", load: load{staleFor: 5 * time.Second}, rounds: []sample{with(atClient, tally{Stale: 10001})}, misses: 1},
		{name: "an election in one round", setting: usual, rounds: []sample{{elections: 1}, {}, {}}, stalls: 1},
		{name: "NSD without a former binary", setting: usual, rounds: []sample{slowedNSD}},
		{name: "NSD beside the former binary", setting: usual, rounds: []sample{slowedNSD}, before: &sample{}, misses: 1},
		{name: "a setting without a ratio", rounds: []sample{with(atServer, tally{P99: 50 * ms})}},
		{name: "a load without a ratio", setting: usual, load: load{noRatio: true}, rounds: []sample{with(atServer, tally{P99: 50 * ms})}},
		{name: "the former client agent", setting: setting{formerClient: true}, rounds: []sample{with(atClient, tally{Lost: 1})}},
		{name: "as many failed requests", rounds: []sample{{failed: 2}}, before: &sample{failed: 2, elections: 1}},
		{name: "more failed requests", rounds: []sample{{failed: 3}}, before: &sample{failed: 2}, misses: 1},
	} {
		got := judge(c.setting, c.load, summarize(c.rounds), c.before)
		if len(got.faults) != c.faults || len(got.stalls) != c.stalls || len(got.misses) != c.misses {
			t.Errorf("%s: judge gives %+v, want %d faults, %d stalls and %d misses", c.name, got, c.faults, c.stalls, c.misses)
		}
	}
}

func TestOnlyAPauseDuringTheQueryExcusesIt(t *testing.T) {
	between := func(from, to int64) span { return span{time.UnixMilli(from), time.UnixMilli(to)} }
	s := &stream{late: []span{between(1000, 1130)}}
	for _, c := range []struct {
		name   string
		pauses []span
		late   int
	}{
		{"no pause", nil, 1},
		{"pauses before and after", []span{between(800, 1000), between(1130, 1400)}, 1},
		{"a pause that explains too little", []span{between(900, 1029)}, 1},
		{"the same pause on two cores", []span{between(1000, 1020), between(1000, 1020)}, 1},
		{"a pause that explains the excess", []span{between(1100, 1200)}, 0},
	} {
		got := judge(setting{}, load{}, summarize([]sample{{dns: tallies{atServer: s.result(c.pauses)}}}), nil)
		if len(got.stalls) != c.late || len(got.misses) != 1-c.late {
			t.Errorf("%s: judge gives %+v, want %d stalls, or else a miss", c.name, got, c.late)
		}
	}
}

func TestConclude(t *testing.T) {
	one := []string{"one"}
	for _, c := range []struct {
		verdict       verdict
		shared, fails bool
	}{
		{verdict: verdict{misses: one}},
		{verdict: verdict{stalls: one}, fails: true},
		{verdict: verdict{stalls: one}, shared: true},
		{verdict: verdict{faults: one}, shared: true, fails: true},
	} {
		s := score{shared: c.shared}
		s.add("setting", "load", c.verdict)
		if err := s.conclude(); (err != nil) != c.fails {
			t.Errorf("%+v: conclude gives %v", c, err)
		}
	}
}

func TestCostVerdict(t *testing.T) {
	cpu, rate := cost{atMost: 1.05}, cost{atLeast: 0.95}
	for _, c := range []struct {
		name           string
		cost           cost
		now, before    []float64
		faults, misses int
	}{
		{name: "equal", cost: cpu, now: []float64{10, 10, 10}, before: []float64{10, 10, 10}},
		{name: "no former binary", cost: cpu, now: []float64{10, 10, 10}},
		{name: "more CPU", cost: cpu, now: []float64{16, 17, 18}, before: []float64{10, 9, 10}, faults: 1, misses: 1},
		{name: "two disturbed rounds", cost: cpu, now: []float64{30, 11, 30}, before: []float64{10, 9, 10}, misses: 1},
		{name: "a single round", cost: cpu, now: []float64{30}, before: []float64{10}, misses: 1},
		{name: "a lower rate", cost: rate, now: []float64{6, 5, 6}, before: []float64{10, 12, 10}, faults: 1, misses: 1},
		{name: "a noisy rate", cost: rate, now: []float64{6, 5, 6}, before: []float64{10, 7, 10}, misses: 1},
		{name: "a higher rate", cost: rate, now: []float64{30, 30, 30}, before: []float64{10, 10, 10}},
	} {
		got := c.cost.report(map[side][]float64{current: c.now, former: c.before})
		if len(got.faults) != c.faults || len(got.misses) != c.misses {
			t.Errorf("%s: report gives %+v, want %d faults and %d misses", c.name, got, c.faults, c.misses)
		}
	}
}

func TestIsRight(t *testing.T) {
	for _, c := range []struct {
		nodes, mayLack []int // service 0 is on the nodes 0, 1 and 1000
		want           bool
	}{
		{nodes: []int{1000, 0, 1}, want: true},
		{nodes: []int{0, 1000}, mayLack: []int{1}, want: true},
		{nodes: []int{0, 1000}},
		{nodes: []int{0, 1, 2, 1000}},
		{nodes: []int{0, 0, 1000}, mayLack: []int{1}},
	} {
		var addresses []netip.Addr
		for _, node := range c.nodes {
			addresses = append(addresses, nodeAddress(node))
		}
		if got := (answer{addresses: addresses}).isRight(0, c.mayLack); got != c.want {
			t.Errorf("isRight(0, %v) for the nodes %v is %t, want %t", c.mayLack, c.nodes, got, c.want)
		}
	}
}
