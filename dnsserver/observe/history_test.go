package observe

import (
	"testing"
	"time"
)

func TestHistoryKeepsTheLastHour(t *testing.T) {
	var h History
	at := func(step int) Sample {
		n := uint64(step)
		totals := Totals{Replies: 50 * n, Missing: 3 * n, Failed: 2 * n, Stale: n}
		return Sample{At: time.Unix(0, 0).Add(time.Duration(step) * Step), Totals: totals}
	}
	if got := h.Traffic(func() Sample { return at(0) }).PerSecond(); got != 0 {
		t.Errorf("an empty history has %v replies a second", got)
	}
	for step := range 1000 {
		h.Add(at(step))
	}
	now := at(999)
	now.At, now.Replies = now.At.Add(Step/2), now.Replies+100
	traffic := h.Traffic(func() Sample { return now })
	if len(traffic) != 362 || traffic[0] != at(639) {
		t.Fatalf("%d samples, beginning with %v", len(traffic), traffic[0])
	}
	if got := traffic.PerSecond(); got != 10 { // 150 replies in 15 s
		t.Errorf("%v replies a second, want 10", got)
	}
	if got, want := traffic.Last(Span).Totals, (Totals{18100, 1080, 720, 360}); got != want {
		t.Errorf("the hour has %v, want %v", got, want)
	}
}
