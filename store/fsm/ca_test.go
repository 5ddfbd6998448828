package fsm

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/model/ca"
	"consul.internal/model/capability"
	"consul.internal/store/state"
)

// TestAuthorityInSnapshots checks that only a state with an authority needs the mesh's level,
// and that a snapshot keeps all of it.
func TestAuthorityInSnapshots(t *testing.T) {
	st, restored := state.New(nil), state.New(nil)
	f, err := New(st, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	next := &ca.State{
		Config: ca.Config{Config: map[string]any{"a": 1.5, "b": map[string]any{"c": 1}}},
		Roots:  ca.Roots{ActiveRootID: "r", Roots: []ca.Root{{ID: "r", NotAfter: time.Now(), LeafTTL: time.Hour}}},
	}
	if _, err := f.Encode(TypeCA, next, capability.Mesh-1); err == nil || imageLevel(st.Snapshot()) != capability.First {
		t.Error("earlier releases would get what they cannot read")
	}
	cmd, err := f.Encode(TypeCA, next, capability.Latest)
	if err = errors.Join(err, f.Apply(&raft.Log{Index: 5, Data: cmd}).(Result).Err); err != nil {
		t.Fatal(err)
	}
	if f.Apply(&raft.Log{Index: 6, Data: cmd}).(Result).Err == nil {
		t.Error("a second authority has replaced the first")
	}
	var image bytes.Buffer
	errWrite := f.WriteImage(&image, st.Snapshot(), 6)
	_, errRead := f.ReadImage(&image, restored)
	before, errBefore := f.Sum(t.Context(), 6, st.Snapshot())
	after, errAfter := f.Sum(t.Context(), 6, restored.Snapshot())
	if err := errors.Join(errWrite, errRead, errBefore, errAfter); err != nil {
		t.Fatal(err)
	}
	roots := restored.CA(nil).Roots
	if r := roots.Active(); before.Whole != after.Whole || imageLevel(st.Snapshot()) != capability.Mesh ||
		roots.Index != 5 || r.LeafTTL != time.Hour || !r.RetireAt.IsZero() {
		t.Errorf("restored %+v, with checksum %s instead of %s", roots, after.Whole, before.Whole)
	}
}
