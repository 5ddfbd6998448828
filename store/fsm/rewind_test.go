package fsm

import (
	"bytes"
	"io"
	"testing"

	"consul.internal/store/state"
)

// TestRewind checks that only a snapshot from before applied entries is reported.
func TestRewind(t *testing.T) {
	for index, want := range map[uint64][2]uint64{7: {8, 10}, 10: {}, 12: {}} {
		f, err := New(state.New(nil), func(err error) { t.Error(err) })
		if err != nil {
			t.Fatal(err)
		}
		var got [2]uint64
		f.OnRewind(func(first, last uint64) { got = [2]uint64{first, last} })
		f.SetApplied(10)
		var b bytes.Buffer
		if err := f.WriteImage(&b, f.state.Snapshot(), index); err != nil {
			t.Fatal(err)
		}
		if err := f.Restore(io.NopCloser(&b)); err != nil || got != want {
			t.Errorf("snapshot at %d: undid %v, want %v: %v", index, got, want, err)
		}
	}
}
