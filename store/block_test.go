package store

import (
	"errors"
	"testing"
	"testing/synctest"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/store/fsm"
)

// TestBlockBesideOldServer checks that a server of an earlier release prevents a new block, but not the end of one.
func TestBlockBesideOldServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, setLevel := withDeadMember(t)
		setLevel(capability.Federation)
		if _, err := s.ChangeBlock(t.Context(), &fsm.ChangeBlock{Put: &acl.Block{AccessorID: "a"}}); err != nil {
			t.Fatal(err)
		}
		setLevel(capability.Mesh)
		if _, err := s.ChangeBlock(t.Context(), &fsm.ChangeBlock{Put: &acl.Block{AccessorID: "b"}}); !errors.Is(err, fault.Conflict) {
			t.Errorf("a new block: %v", err)
		}
		if _, err := s.ChangeBlock(t.Context(), &fsm.ChangeBlock{Delete: "a"}); err != nil || s.state.Snapshot().Level() != capability.First {
			t.Errorf("the end of a block: %v", err)
		}
	})
}
