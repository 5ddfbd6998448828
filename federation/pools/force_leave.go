package pools

import (
	"context"
	"slices"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/lan"
	"consul.internal/rpc"
)

// staysWait is how long ForceLeaveWarnings waits for a member that gossip lists as running.
const staysWait = time.Second

// leaveTarget is a member that a force-leave applies to, with its pool.
type leaveTarget struct {
	lan.Member
	pool interface {
		ForceLeave(name string, prune bool) error
		Stays(ctx context.Context, name string) bool
	}
}

// leaveTargets returns the members with the requested name. A server is in both pools, unless the request is limited to the WAN pool.
func (p *Pools) leaveTargets(in *rpc.ForceLeaveRequest) (targets []leaveTarget, _ error) {
	pool, w := p.lan.Load(), p.wan.Load()
	if pool == nil || (in.WAN && w == nil) {
		return nil, errNotOpen()
	}
	members := pool.Members()
	if i := slices.IndexFunc(members, func(m lan.Member) bool { return m.Name == in.Node }); i >= 0 && !in.WAN {
		targets = append(targets, leaveTarget{members[i], pool})
	}
	if w != nil {
		members = w.Members()
		i := slices.IndexFunc(members, func(m lan.Member) bool { return m.Name == in.Node })
		if i < 0 {
			// A name without the datacenter suffix refers to a server of this cluster, never of another cluster with the same
			// datacenter name.
			own := in.Node + "." + p.self.Datacenter
			i = slices.IndexFunc(members, func(m lan.Member) bool { return m.Name == own && !w.IsDuplicate(m.Server) })
		}
		if i >= 0 {
			targets = append(targets, leaveTarget{members[i], w})
		}
	}
	if len(targets) == 0 {
		return nil, fault.Newf(fault.NotFound, "agent: No node found with name '%s'", in.Node)
	}
	return targets, nil
}

// ForceLeave marks a failed member as left. It returns fault.NotFound for an unknown member.
func (p *Pools) ForceLeave(_ context.Context, in *rpc.ForceLeaveRequest) error {
	targets, err := p.leaveTargets(in)
	if err != nil {
		return err
	}
	for _, t := range targets {
		if err := t.pool.ForceLeave(t.Name, in.Prune); err != nil {
			return err
		}
	}
	return nil
}

// ForceLeaveWarnings returns a warning if ForceLeave would change nothing in any pool. It asks a member that is listed as running,
// because gossip may not have noticed its failure yet.
func (p *Pools) ForceLeaveWarnings(ctx context.Context, in *rpc.ForceLeaveRequest) (warnings warning.List) {
	ctx, cancel := context.WithTimeout(ctx, staysWait)
	defer cancel()
	targets, _ := p.leaveTargets(in) // ForceLeave returns the error
	runs := false
	for _, t := range targets {
		listed := t.Status == gossip.StatusAlive || t.Status == gossip.StatusLeaving
		switch {
		case t.Status == gossip.StatusLeft && !in.Prune:
		case listed && (t.ID == p.self.ID || t.pool.Stays(ctx, t.Name)):
			runs = true
		default:
			return nil
		}
	}
	switch {
	case runs && in.Prune:
		warnings.Addf(`nothing was changed: member %s is running, and is pruned only if it stops within seconds. `+
			`To remove it, run "consul leave" on its machine`, in.Node)
	case runs:
		warnings.Addf(`nothing was changed: member %s is running, so it stays. To remove it, run "consul leave" on its machine`, in.Node)
	case len(targets) > 0:
		warnings.Addf("nothing was changed: member %s has already left. Add -prune to remove it from the list of members", in.Node)
	}
	return warnings
}
