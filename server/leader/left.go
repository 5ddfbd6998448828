package leader

import (
	"context"

	"consul.internal/lan"
	"consul.internal/model/catalog"
)

// left handles a member that the pool lists as left. That status may be older than the agent: a third agent can pass on the leave
// from before a reboot, and the agent refutes it only when it hears of it. A registered member is therefore removed only if it
// does not say that it stays. An agent that has deregistered itself costs no question. The member must already be watched by
// r.pings.
func (r *Reconciler) left(ctx context.Context, m Member, health *catalog.Check) error {
	stays := r.pings.of(m).answers()
	if health.Status != catalog.Critical { // a critical member has been silent for long enough, so "force-leave" need not wait
		stays = stays || r.saysItStays(ctx, m)
		if _, refuted := r.aliveMember(m.Name); !stays && (refuted || r.mayBeMoving(m) || ctx.Err() != nil) {
			r.recheckSoon(m.Name)
			return nil
		}
	}
	if !stays {
		return r.remove(ctx, m, "left")
	}
	r.recheckSoon(m.Name)
	return r.failed(ctx, m, lan.Ping)
}

// saysItStays asks a watched member over gossip, and waits for the servers' pings. A leaving agent answers neither. An ordinary
// probe would not do, because an agent answers those until its process ends.
func (r *Reconciler) saysItStays(ctx context.Context, m Member) bool {
	asking, cancel := context.WithTimeout(ctx, pingWait)
	defer cancel()
	return r.Stays(asking, m.Name) || r.awaitAnswer(ctx, m)
}

// healthOfLeft returns the serfHealth check of a member that has left. It returns nil if the catalog no longer has the member.
func (r *Reconciler) healthOfLeft(ctx context.Context, m Member) (*catalog.Check, error) {
	node, check, err := r.lookup(ctx, m.Name)
	if node == nil || node.ID != m.ID || m.ID == r.Self {
		return nil, err
	}
	return check, err
}
