package authority

import (
	"context"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/mesh/ca"
	"consul.internal/mesh/ca/clocks"
)

// minRetireWait gives a leader that has just started the time to find the other servers, whose
// clocks it compares with its own.
const minRetireWait = time.Minute

// checkClock returns an error if other servers answer, and none has this server's time. With a
// wrong clock a leader would remove roots early, and create certificates that no peer accepts.
func (a *Authority) checkClock(ctx context.Context) error {
	if a.deps.Peers == nil {
		return nil
	}
	if other, agrees := clocks.Compare(ctx, a.deps.Peers()); !agrees {
		return fault.Newf(fault.Conflict, "the leader's clock shows %s and another server's %s: correct the wrong one; the certificate authority stays unchanged until then", ca.Stamp(time.Now()), ca.Stamp(other))
	}
	return nil
}

// retireDeadlines returns when each retired root may be removed, by its ID. The deadlines are
// on the monotonic clock, so that setting the time shortens no wait. known is the former result.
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
