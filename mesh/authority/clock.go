package authority

import (
	"context"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/mesh/authority/clocks"
	"consul.internal/model/ca"
)

// minRetireWait gives a newly started leader time to discover the other servers and compare
// clocks with them before it removes a root.
const minRetireWait = time.Minute

// checkClock returns an error if other servers respond but none agrees with the local clock. A
// leader with a wrong clock would remove roots early and issue certificates that no peer accepts.
func (a *Authority) checkClock(ctx context.Context) error {
	if other, agrees := clocks.Compare(ctx, a.deps.Peers()); !agrees {
		return fault.Newf(fault.Conflict,
			"the leader's clock shows %s and another server's %s: correct the wrong one; "+
				"the certificate authority stays unchanged until then", ca.Stamp(time.Now()), ca.Stamp(other))
	}
	return nil
}

// retireDeadlines maps each retired root's ID to the time when it may be removed. The deadlines
// use the monotonic clock, so a wall clock jump cannot shorten them. Pass the previous result
// as known.
func retireDeadlines(roots []ca.Root, known map[string]time.Time, now time.Time) map[string]time.Time {
	out := map[string]time.Time{}
	for _, r := range roots {
		if r.RetireAt.IsZero() {
			continue
		}
		at, seen := known[r.ID]
		if !seen {
			at = now.Add(max(minRetireWait, min(r.RetireAt.Sub(now), 2*r.LeafTTL)))
		}
		out[r.ID] = at
	}
	return out
}
