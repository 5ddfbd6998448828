package fsm

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/store/state"
	"consul.internal/test/zones"
)

// TestZoneInParts writes a large zone, and restores the state from a snapshot after each entry.
func TestZoneInParts(t *testing.T) {
	var fed []changefeed.Change
	st := state.New(func(b changefeed.Batch) { fed = b.Changes })
	f, err := New(st, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	apply := func(c ChangeZone) error {
		t.Helper()
		data, err := f.Encode(TypeZone, &c, capability.Latest)
		if err != nil {
			t.Fatal(err)
		}
		result := f.Apply(&raft.Log{Index: f.Applied() + 1, Data: data}).(Result)
		var image bytes.Buffer
		before, _ := f.Sum(t.Context(), 1, st.Snapshot())
		if err := f.WriteImage(&image, st.Snapshot(), f.Applied()); err != nil {
			t.Fatal(err)
		}
		if _, err := f.ReadImage(&image, st); err != nil {
			t.Fatal(err)
		}
		if after, _ := f.Sum(t.Context(), 1, st.Snapshot()); after.Whole != before.Whole {
			t.Errorf("the restored state has the sum %s instead of %s", after.Whole, before.Whole)
		}
		return result.Err
	}
	z := zones.New(t, "corp.example", dnszone.Settings{FallThrough: true}, zones.Hosts("corp.example", 6000)...)
	parts := z.PatchFrom(nil).Parts()
	if _, err := f.Encode(TypeZone, &ChangeZone{Delete: z.Name}, capability.Zones-1); err == nil || len(parts) != 2 {
		t.Fatalf("written for servers that do not know zones: %v; %d parts", err, len(parts))
	}
	other := zones.New(t, "corp.example", dnszone.Settings{})
	for i, step := range []struct {
		change  ChangeZone
		refused bool
		want    *dnszone.Zone
	}{
		{ChangeZone{Patch: parts[1], Part: 1}, true, nil},
		{ChangeZone{Patch: parts[0], More: true}, false, nil},
		{ChangeZone{Patch: other.PatchFrom(nil)}, false, other},
		{ChangeZone{Patch: parts[1], Part: 1}, true, other},
		{ChangeZone{Patch: parts[0], More: true}, false, other},
		{ChangeZone{Patch: parts[1], Part: 1}, false, z},
		{ChangeZone{Patch: zones.Edit(t, other, "set corp.example A 10.0.0.1").PatchFrom(other)}, true, z},
		{ChangeZone{Patch: parts[0], More: true}, false, z},
		{ChangeZone{Delete: z.Name}, false, nil},
	} {
		err := apply(step.change)
		_, got := st.Zone(nil, z.Name)
		if errors.Is(err, fault.Conflict) != step.refused || got.Sum() != step.want.Sum() || (got != nil && fed[0].Document.Zone != got) {
			t.Fatalf("step %d: %v, and the sum %d instead of %d", i, err, got.Sum(), step.want.Sum())
		}
		if level := imageLevel(st.Snapshot()); (level == capability.Zones) != (got != nil || step.change.More) {
			t.Errorf("step %d: the snapshot has level %d", i, level)
		}
	}
}
