package view

import (
	"context"
	"errors"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Filter decides which names an ACL token may read. The zero Filter allows all names.
type Filter struct {
	// Service and Node report whether a name, as spelled in the catalog, may be read. Set both or
	// neither.
	Service, Node func(name string) bool
	// Defaults allows reading the default rules, stored under catalog.AllServices, even if the Service function rejects that name.
	Defaults bool
	// Intentions reports whether the changefeed.Policy of a service may be read; nil allows all.
	Intentions func(service string) bool
	// Zone reports whether the DNS zone with the given canonical name may be read; nil allows all.
	Zone func(name string) bool
	// HidesForwarded hides the forwarded DNS zones. It is set for an anonymous caller that may not read any service. It is ignored
	// if Zone is nil.
	HidesForwarded bool
	// HidesQueries is set unless all prepared queries may be read.
	HidesQueries bool
	// DefaultDeny is set if the default ACL policy is "deny".
	DefaultDeny bool
	// Rules identifies the rights: filters with equal Rules allow the same names.
	Rules string
}

// FilterFunc resolves an ACL token to a Filter. A fault.Denied error means that the token is
// invalid; any other error means that its rights cannot be determined right now.
type FilterFunc func(ctx context.Context, secret string) (Filter, error)

// allowsAll reports whether all names may be read.
func (f *Filter) allowsAll() bool { return f.Service == nil }

func (f *Filter) instance(i *catalog.Instance) bool {
	return f.Service(i.Service.Name) && f.Node(i.Node.Name)
}

// Readable returns the part of a service or of its endpoints that may be read, or nil.
func (f *Filter) Readable(s *Service) *Service { return f.service(s) }

// service returns the part of a service that may be read, or nil.
func (f *Filter) service(s *Service) *Service {
	if f.allowsAll() || s == nil {
		return s
	}
	if s.Name == catalog.AllServices && f.Defaults && len(s.Instances) == 0 {
		return s
	}
	if s.endpoints {
		return f.endpoints(s)
	}
	out := *s
	if !slices.ContainsFunc(s.Instances, func(i *catalog.Instance) bool { return !f.instance(i) }) {
		if s.Rules == nil || f.Service(s.Name) {
			return s
		}
	} else {
		out.Instances = slices.DeleteFunc(slices.Clone(s.Instances), func(i *catalog.Instance) bool { return !f.instance(i) })
	}
	if !f.Service(s.Name) {
		out.Rules = nil
	}
	if len(out.Instances) == 0 && out.Rules == nil {
		return nil
	}
	return &out
}

// node returns the node if it may be read, else nil.
func (f *Filter) node(n *Node) *Node {
	if f.allowsAll() || n == nil || f.Node(n.Node.Name) {
		return n
	}
	return nil
}

// address returns the part of an address that may be read, or nil.
func (f *Filter) address(a *Address) *Address {
	if f.allowsAll() || a == nil {
		return a
	}
	out := &Address{
		Nodes:    slices.DeleteFunc(slices.Clone(a.Nodes), func(n *catalog.Node) bool { return !f.Node(n.Name) }),
		Services: slices.DeleteFunc(slices.Clone(a.Services), func(i *catalog.Instance) bool { return !f.instance(i) }),
	}
	if len(out.Nodes)+len(out.Services) == 0 {
		return nil
	}
	return out
}

// filterFor resolves an ACL token to a Filter. It may block, so f.mu must not be held.
func (f *Feed) filterFor(ctx context.Context, secret string) (Filter, error) {
	if f.deps.FilterFor == nil {
		return Filter{}, nil
	}
	return f.deps.FilterFor(ctx, secret)
}

// endWithoutFilter converts a FilterFunc error into the event that ends the subscription.
func endWithoutFilter(err error) Event {
	if fault.Of(err) == fault.Denied {
		return Event{End: EndDenied, Refused: RefusedToken}
	}
	return Event{End: EndUnavailable}
}

// Reauthorize recomputes the filter of every subscription. Call it when ACLs change. Subscribers
// immediately lose any data that they may no longer read.
func (f *Feed) Reauthorize(ctx context.Context) {
	if f.deps.FilterFor == nil {
		return
	}
	f.mu.Lock()
	f.rightsVersion++
	by := map[string][]*feedSubscription{}
	for s := range f.sessions {
		for _, sub := range s.subscriptions {
			by[sub.secret] = append(by[sub.secret], sub)
		}
	}
	f.mu.Unlock()
	for secret, all := range by {
		filter, err := f.filterFor(ctx, secret)
		if err != nil && ctx.Err() != nil {
			return
		}
		if !errors.Is(err, acl.ErrPending) {
			f.applyFilter(all, filter, err)
		}
	}
}

// applyFilter gives all subscriptions of one token a new filter.
func (f *Feed) applyFilter(all []*feedSubscription, filter Filter, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, sub := range all {
		s := sub.session
		switch {
		case sub.ended:
		case err != nil:
			s.deny(sub, endWithoutFilter(err))
		case sub.filter.Rules != filter.Rules:
			sub.revised = sub.revised || sub.answered || sub.transferred != nil
			sub.filter, sub.answered, sub.from, sub.service = filter, false, Position{}, nil
			s.markChanged(sub)
		}
	}
}

// deny ends a subscription with the given event. It ignores maxEnds, since it queues at most one
// event per existing subscription.
func (s *feedSession) deny(sub *feedSubscription, why Event) {
	s.drop(sub)
	s.tokenRefused = s.tokenRefused || (why.Refused == RefusedToken && sub.secret == s.secret)
	why.Subject, why.Seq = sub.subject, sub.seq
	s.ends = append(s.ends, why)
	s.wake()
}

// currentRights reads f.rightsVersion under the lock.
func (f *Feed) currentRights() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rightsVersion
}
