package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"consul.internal/acl"
	"consul.internal/model/capability"
	"consul.internal/model/history"
	"consul.internal/store/state"
)

// TestHistoryIsTheSameOnEveryPath applies a log entry by entry, as one batch, and with a snapshot in the middle.
func TestHistoryIsTheSameOnEveryPath(t *testing.T) {
	fresh := func() *FSM { return newFSM(t, state.New(nil)) }
	single, batched, restored, unstamped := fresh(), fresh(), fresh(), fresh()
	random := rand.New(rand.NewPCG(1, 2))
	name := func() string { return fmt.Sprint(random.IntN(5)) }
	var logs []*raft.Log
	for i := range 300 {
		// Some of these fail after a write, because a name is taken.
		body := &ChangeACL{DeletePolicies: []string{name()}, Policies: []*acl.Policy{{ID: name(), Name: name()}, {ID: name(), Name: name()}}}
		var stamp *history.Stamp
		if i%7 > 0 {
			stamp = &history.Stamp{Time: int64(i), Author: history.Author{Name: name()}}
		}
		with, err := single.EncodeStamped(TypeACL, body, capability.First, 0, stamp)
		without, other := single.Encode(TypeACL, body, capability.First)
		if err != nil || other != nil {
			t.Fatal(err, other)
		}
		logs = append(logs, &raft.Log{Index: uint64(i + 1), Data: with})
		single.Apply(logs[i])
		unstamped.Apply(&raft.Log{Index: logs[i].Index, Data: without})
		if i == 150 {
			var image bytes.Buffer
			if err := errors.Join(single.WriteImage(&image, single.state.Snapshot(), 151), restored.Restore(io.NopCloser(&image))); err != nil {
				t.Fatal(err)
			}
		}
	}
	batched.ApplyBatch(logs)
	restored.ApplyBatch(logs)
	want := single.state.Journal().All()
	for path, f := range map[string]*FSM{"batched": batched, "restored": restored} {
		if got := f.state.Journal().All(); len(got) < 100 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the %d revisions differ from the %d of single entries", path, len(got), len(want))
		}
	}
	if sumOf(t, single).Whole != sumOf(t, unstamped).Whole || imageLevel(single.state.Snapshot()) != capability.First {
		t.Error("the history has changed the checksum or the snapshot's level")
	}
}
