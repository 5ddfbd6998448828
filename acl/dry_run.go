package acl

import "sync/atomic"

// dryRun reports the permissions that a request has only by the default policy.
type dryRun struct {
	report   func(Permission)
	reported atomic.Uint32 // a bit for each Resource
}

// DryRun returns a principal for one request that decides as b does, and calls report for what
// the default policy deny would refuse. It reports only the first name of each resource, so
// that long lists cost no more than short ones.
func (b *Principal) DryRun(report func(Permission)) *Principal {
	if b.strict == nil {
		return b
	}
	observed := *b
	observed.dryRun = &dryRun{report: report}
	return &observed
}

// Allowed is Authorizer.Allowed with the dry run.
func (b *Principal) Allowed(r Resource, name string, want Access) bool {
	allowed := b.Authorizer.Allowed(r, name, want)
	if allowed && b.dryRun.observes(r) && !b.strict.Allowed(r, name, want) {
		b.dryRun.record(Permission{Resource: r, Name: name, Access: want})
	}
	return allowed
}

// Under is Authorizer.Under with the dry run.
func (b *Principal) Under(r Resource, prefix string, want Access) bool {
	allowed := b.Authorizer.Under(r, prefix, want)
	if allowed && b.dryRun.observes(r) && !b.strict.Under(r, prefix, want) {
		b.dryRun.record(Permission{Resource: r, Name: prefix, Access: want, Scope: AllNames})
	}
	return allowed
}

func (d *dryRun) observes(r Resource) bool { return d != nil && d.reported.Load()&(1<<r) == 0 }

func (d *dryRun) record(p Permission) {
	d.reported.Or(1 << p.Resource)
	d.report(p)
}
