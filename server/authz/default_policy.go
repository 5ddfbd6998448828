package authz

// defaultPolicy is an immutable snapshot of the acl.default_policy setting.
type defaultPolicy struct {
	allow    bool
	replaced chan struct{} // closed when the setting changes
}

// SetDefault changes the default policy, including for blocking queries and subscriptions in
// progress. It must not be called concurrently.
func (r *Authorizer) SetDefault(allow bool) {
	if r.policy.Load().allow == allow {
		return
	}
	if r.primary != nil {
		r.primary.SetDefault(allow)
	}
	close(r.policy.Swap(&defaultPolicy{allow, make(chan struct{})}).replaced)
}

// DefaultChanged returns a channel that is closed when the default policy next changes. Call it
// again after each change to get a new channel.
func (r *Authorizer) DefaultChanged() <-chan struct{} { return r.policy.Load().replaced }
