package memo

import (
	"runtime"
	"runtime/debug"
	"strconv"
	"testing"
)

func TestTable(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var table Table[int, string]
	for key := range 4 * slots {
		if got, found := table.Get(key); found {
			t.Fatalf("key %d has the value %q of another key", key, got)
		}
		table.Put(key, strconv.Itoa(key))
		if got, _ := table.Get(key); got != strconv.Itoa(key) {
			t.Fatalf("key %d has the value %q", key, got)
		}
	}
	runtime.GC()
	if _, found := table.Get(4*slots - 1); found {
		t.Error("a value outlives a garbage collection")
	}
}
