package acl

import "sync/atomic"

// dryRun reports the permissions that a request is granted only because the default is allow.
type dryRun struct {
	report   func(Permission)
	reported atomic.Uint32 // bit set of the resources already reported
}

// DryRun returns a principal for one request that makes the same decisions as this one. It also calls report for any access that a
// default-deny policy would refuse. For each resource type it reports only the first name, so that filtering a long list adds no
// cost.
func (who *Principal) DryRun(report func(Permission)) *Principal {
	if who.strict == nil {
		return who
	}
	observed := *who
	observed.dryRun = &dryRun{report: report}
	return &observed
}

// Allowed is like Authorizer.Allowed, but in a dry run it also reports would-be denials.
func (who *Principal) Allowed(r Resource, name string, want Access) bool {
	allowed := who.Authorizer.Allowed(r, name, want)
	if allowed && who.dryRun.observes(r) && !who.strict.Allowed(r, name, want) {
		who.dryRun.record(Permission{Resource: r, Name: name, Access: want})
	}
	return allowed
}

// Under is like Authorizer.Under, but in a dry run it also reports would-be denials.
func (who *Principal) Under(r Resource, prefix string, want Access) bool {
	allowed := who.Authorizer.Under(r, prefix, want)
	if allowed && who.dryRun.observes(r) && !who.strict.Under(r, prefix, want) {
		who.dryRun.record(Permission{Resource: r, Name: prefix, Access: want, Scope: AllNames})
	}
	return allowed
}

// NeedAny returns an error unless access is allowed to at least one name. In a dry run it also reports would-be denials.
func (who *Principal) NeedAny(r Resource, want Access) error {
	if !who.Any(r, "", want) {
		return who.Need(r, "", want)
	}
	if who.dryRun.observes(r) && !who.strict.Any(r, "", want) {
		who.dryRun.record(Permission{Resource: r, Access: want, Scope: AnyName})
	}
	return nil
}

func (d *dryRun) observes(r Resource) bool { return d != nil && d.reported.Load()&(1<<r) == 0 }

func (d *dryRun) record(p Permission) {
	d.reported.Or(1 << p.Resource)
	d.report(p)
}
