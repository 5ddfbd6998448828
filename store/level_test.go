package store

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
)

func TestRequireLevel(t *testing.T) {
	const old, next = capability.Oldest, capability.Oldest + 1
	members, current := []raft.Server{{ID: "a"}, {ID: "b"}}, Candidate{ID: "b", Level: next}
	for name, c := range map[string]struct {
		level capability.Level
		pool  []Candidate
		want  bool
	}{
		"all upgraded":                    {next, []Candidate{current}, true},
		"the pool is still empty":         {next, nil, false},
		"an older member is down":         {next, []Candidate{{ID: "b", Level: old, Status: "failed"}}, false},
		"an older server will join":       {next, []Candidate{current, {ID: "c", Level: old, Status: "alive"}}, false},
		"an older server has gone":        {next, []Candidate{current, {ID: "c", Level: old, Status: "left"}}, true},
		"an unknown member is supported":  {old, nil, true},
		"an unsupported member is listed": {old, []Candidate{{ID: "b", Level: old - 1}}, false},
	} {
		if err := requireLevel(c.level, "a", members, c.pool); (err == nil) != c.want {
			t.Errorf("%s: requireLevel = %v, want success: %t", name, err, c.want)
		}
	}
}

// TestUnsupportedMember checks that such a server blocks the changes that it would store in part, but not its own removal.
func TestUnsupportedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, setLevel := withDeadMember(t)
		setLevel(capability.Zones)
		d := &catalog.Drain{ID: "x", Zone: "b", Until: time.Now().Add(time.Hour)}
		if _, err := s.StartDrain(t.Context(), d); !errors.Is(err, fault.Conflict) {
			t.Errorf("StartDrain = %v, want a conflict", err)
		}
		(&delegate{s: s}).RemoveFailedServer(&autopilot.Server{ID: otherID, Name: "b"})
		time.Sleep(2 * levelTTL)
		if _, err := s.StartDrain(t.Context(), d); err != nil {
			t.Errorf("StartDrain after the removal = %v, want success", err)
		}
	})
}
