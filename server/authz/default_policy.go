package authz

// defaultPolicy is one value of acl.default_policy.
type defaultPolicy struct {
	allow    bool
	replaced chan struct{} // closed when another value applies
}

// SetDefault changes the default policy, also for blocked reads and subscriptions. Calls must
// not overlap.
func (r *Authorizer) SetDefault(allow bool) {
	if r.policy.Load().allow == allow {
		return
	}
	if r.primary != nil {
		r.primary.SetDefault(allow)
	}
	close(r.policy.Swap(&defaultPolicy{allow, make(chan struct{})}).replaced)
}

// DefaultChanged returns a channel that is closed at the next change of the default policy. It
// is another channel after each change.
func (r *Authorizer) DefaultChanged() <-chan struct{} { return r.policy.Load().replaced }
