package store

import (
	"testing"
	"testing/synctest"

	autopilot "github.com/hashicorp/raft-autopilot"

	"consul.internal/model/capability"
)

func TestRemovedServerIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, setLevel := withDeadMember(t)
		setLevel(capability.Oldest)
		(&delegate{s: s}).RemoveFailedServer(&autopilot.Server{ID: otherID, Name: "b"})
		synctest.Wait()
		if !s.Members().IsRemoved("b") {
			t.Errorf("got the records %+v, want one for b", s.Members().Removed())
		}
	})
}
