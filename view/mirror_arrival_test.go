package view

import (
	"testing"
	"time"
)

func TestOverdueHeartbeatIsDatedBack(t *testing.T) {
	const dueAfter, silenceLimit, staleAfter = 1250 * time.Millisecond, 1600 * time.Millisecond, 2 * time.Second
	for name, c := range map[string]struct {
		changes    []int // milliseconds since the previous heartbeat
		read, want int
	}{
		"on time":               {nil, 1000, 1000},
		"after a hold-up":       {[]int{500}, 2000, 1250},
		"behind a held change":  {[]int{500, 2000}, 2000, 1250},
		"after a longer one":    {nil, 1900, 0},
		"behind a busy session": {[]int{400, 800, 1200, 1600, 2000, 2400}, 2800, 2400},
	} {
		at := func(ms int) time.Time { return time.Unix(1, 0).Add(time.Duration(ms) * time.Millisecond) }
		a := arrivals{last: at(0)}
		read := func(ms int) time.Time {
			arrived, err := a.date(at(ms), silenceLimit, staleAfter)
			if err != nil {
				t.Fatal(name, err)
			}
			return arrived
		}
		a.dateHeartbeat(read(0), dueAfter)
		for _, ms := range c.changes {
			read(ms)
		}
		if got := a.dateHeartbeat(read(c.read), dueAfter); !got.Equal(at(c.want)) {
			t.Errorf("%s: the heartbeat is dated %v after the previous one, want %d ms", name, got.Sub(at(0)), c.want)
		}
	}
}

// TestGapOnFarPath reads an event after a gap that exceeds the silence limit. Only a suspension makes it as old as the gap.
func TestGapOnFarPath(t *testing.T) {
	const gap, silenceLimit, slack = 1500 * time.Millisecond, time.Second, 3 * time.Second
	for suspended, want := range map[time.Duration]time.Duration{0: gap, time.Second: 0} {
		began := time.Unix(1, 0)
		a := arrivals{last: began}
		got, err := a.date(began.Add(gap), silenceLimit+a.slack(slack, suspended), 2*time.Second+slack)
		if err != nil || got.Sub(began) != want {
			t.Errorf("suspended for %v: date() = %v, %v; want %v", suspended, got.Sub(began), err, want)
		}
	}
}
