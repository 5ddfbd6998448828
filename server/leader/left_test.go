package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/server/leader"
)

// TestLeftMember lists a member as left. It answers gossip's probes in all cases, as an agent does until its process ends.
func TestLeftMember(t *testing.T) {
	for name, c := range map[string]struct{ answersPings, stays bool }{
		"it is leaving":               {false, false},
		"it answers at a server":      {true, false},
		"it answers only over gossip": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPinged(t, 1, true)
				p.set(func() { p.members[0].Status, p.silent["c0"], p.stays = leader.Left, !c.answersPings, c.stays })
				p.changed <- struct{}{}
				if !c.answersPings && !c.stays {
					p.after(700*time.Millisecond, "c0 gone")
					return
				}
				p.after(2*time.Minute, "")
				p.set(func() { p.silent["c0"], p.stays = true, false })
				p.after(3*time.Second, "c0 gone")
			})
		})
	}
}

// TestForceLeaveDoesNotWait checks that the leader asks no questions about a member that it has already marked critical.
func TestForceLeaveDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPinged(t, 1, false)
		p.pool(leader.Failed)
		p.after(time.Second, "c0 critical")
		p.pool(leader.Left)
		p.after(0, "c0 gone")
	})
}
