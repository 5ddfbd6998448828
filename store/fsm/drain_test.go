package fsm

import (
	"bytes"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/store/state"
)

func TestDrains(t *testing.T) {
	st := state.New(nil)
	f, err := New(st, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	apply := func(c ChangeDrain) Result {
		data, err := f.Encode(TypeDrain, &c, capability.Latest)
		if err != nil {
			t.Fatal(err)
		}
		return f.Apply(&raft.Log{Index: f.Applied() + 1, Data: data}).(Result)
	}
	drain := func(n int) *catalog.Drain {
		return &catalog.Drain{
			ID: strconv.Itoa(n), Zone: "b", NodeMeta: map[string]string{"rack": "7"}, Since: time.Unix(1000, 0), Until: time.Unix(2000, 0),
		}
	}
	if _, err := f.Encode(TypeDrain, &ChangeDrain{Start: drain(0)}, capability.Steering-1); err == nil {
		t.Error("a drain was written for servers that do not know it")
	}
	for n := range catalog.MaxDrains + 1 {
		if r := apply(ChangeDrain{Start: drain(n)}); errors.Is(r.Err, fault.Conflict) != (n == catalog.MaxDrains) {
			t.Fatalf("drain %d: %v", n, r.Err)
		}
	}

	var image bytes.Buffer
	restored := state.New(nil)
	if err := f.WriteImage(&image, st.Snapshot(), f.Applied()); err != nil {
		t.Fatal(err)
	}
	if _, err := f.ReadImage(&image, restored); err != nil {
		t.Fatal(err)
	}
	before, _ := f.Sum(t.Context(), 1, st.Snapshot())
	after, _ := f.Sum(t.Context(), 1, restored.Snapshot())
	_, all := restored.Drains(nil)
	if before.Whole != after.Whole || len(all) != catalog.MaxDrains || !all[0].Until.Equal(drain(0).Until) {
		t.Errorf("restored %d drains, with the sum %s instead of %s", len(all), after.Whole, before.Whole)
	}

	for n := range catalog.MaxDrains {
		if level := imageLevel(st.Snapshot()); level != capability.Steering {
			t.Fatalf("a snapshot with drains has level %d", level)
		}
		if d := apply(ChangeDrain{End: drain(n).ID}).Value.(*catalog.Drain); d.ID != drain(n).ID {
			t.Fatalf("ended %s instead of %d", d.ID, n)
		}
	}
	if d := apply(ChangeDrain{End: "0"}).Value.(*catalog.Drain); d != nil || imageLevel(st.Snapshot()) != capability.First {
		t.Errorf("after the last drain: ended %v, level %d", d, imageLevel(st.Snapshot()))
	}
}
