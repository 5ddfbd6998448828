package fsm

import (
	"fmt"
	"io"
	"reflect"
	"runtime/debug"
	"testing"

	"consul.internal/store/state"
	"consul.internal/test/harness"
)

// TestReadingEverythingMakesNoGarbage guards the latency of DNS, which waits for the garbage collector.
func TestReadingEverythingMakesNoGarbage(t *testing.T) {
	const services = 2000
	st := state.New(nil)
	f, tx := newFSM(t, st), st.Begin(2)
	for n := range services {
		r := registration(n % 50)
		r.Service.ID, r.Service.Name, r.Checks = fmt.Sprint("web-", n), fmt.Sprint("web-", n), nil
		r.Service.Meta, r.Node.Meta = nil, nil // the encoder allocates to sort a map
		if err := tx.EnsureRegistration(r); err != nil {
			t.Fatal(err)
		}
	}
	tx.Commit()
	snapshot := testing.AllocsPerRun(2, func() {
		if err := f.WriteImage(io.Discard, st.Snapshot(), 2); err != nil {
			t.Fatal(err)
		}
	})
	if snapshot > services/2 && !harness.Race { // the race detector makes sync.Pool drop buffers
		t.Errorf("WriteImage made %v allocations for %d services, want at most %d", snapshot, services, services/2)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection drops the cached list
	_, first := st.Services(nil)
	if _, again := st.Services(nil); reflect.ValueOf(first).Pointer() != reflect.ValueOf(again).Pointer() {
		t.Error("Services built a second map for an unchanged state, want the same one")
	}
}
