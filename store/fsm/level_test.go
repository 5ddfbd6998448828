package fsm

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"consul.internal/model/capability"
	"consul.internal/model/configentry"
	"consul.internal/store/state"
)

func TestPolicyNeedsItsLevel(t *testing.T) {
	st, restored := state.New(nil), state.New(nil)
	f, err := New(st, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	e, err := configentry.DecodeJSON([]byte(`{"Kind":"traffic-policy","Name":"web","Weighted":false,"Failover":[],"MaxStale":"0s"}`))
	if err != nil {
		t.Fatal(err)
	}
	trimmed, _, err := f.Trim(&ChangeConfig{Put: e}, capability.Steering-1)
	if _, refused := f.Encode(TypeConfig, trimmed, capability.Steering-1); err != nil || refused == nil {
		t.Errorf("an earlier release would get a policy without fields (%v)", err)
	}
	apply := func(index uint64, c *ChangeConfig, want capability.Level) {
		t.Helper()
		cmd, err := f.Encode(TypeConfig, c, capability.Latest)
		if err = errors.Join(err, f.Apply(&raft.Log{Index: index, Data: cmd}).(Result).Err); err != nil {
			t.Fatal(err)
		}
		if got := imageLevel(st.Snapshot()); got != want {
			t.Errorf("after index %d a snapshot has level %d, want %d", index, got, want)
		}
	}
	apply(5, &ChangeConfig{Put: e}, capability.Steering)
	var image bytes.Buffer
	errWrite := f.WriteImage(&image, st.Snapshot(), 5)
	_, errRead := f.ReadImage(&image, restored)
	_, got := restored.ConfigEntries().Get(nil, e.Kind, e.Name)
	if err := errors.Join(errWrite, errRead); err != nil || !reflect.DeepEqual(got.Body, e.Body) {
		t.Errorf("restored %+v, %v", got, err)
	}
	apply(6, &ChangeConfig{Kind: e.Kind, Name: e.Name}, capability.First)
}
