package memory

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestCollectorIsAwaitedOnlyIfItHelps(t *testing.T) {
	for name, c := range map[string]struct {
		heap
		want bool
	}{
		"garbage below the limit":      {heap{limit: 64, used: 60, objects: 55, live: 10}, false},
		"garbage above the limit":      {heap{limit: 64, used: 70, objects: 60, live: 45}, true},
		"live objects above the limit": {heap{limit: 64, used: 90, objects: 82, live: 80}, false},
	} {
		if got := c.needsCollection(); got != c.want {
			t.Errorf("%s: needsCollection = %t, want %t", name, got, c.want)
		}
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	AwaitCollector()
	if runtime.ReadMemStats(&after); after.NumForcedGC != before.NumForcedGC {
		t.Error("a process without a limit has collected")
	}
}
