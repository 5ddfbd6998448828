package steered

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
)

// lookup is the result of looking up one service in the views, together with the permissions of the request's token.
type lookup struct {
	datacenter, service string

	found *view.Service
	state view.State
	err   error
	who   *acl.Principal // nil without ACLs
	ended time.Time

	filtered bool // ACLs hide at least part of found from the token
}

func (l *lookup) isOf(t steer.Target) bool {
	return catalog.EqualFold(l.datacenter, t.Datacenter) && catalog.EqualFold(l.service, t.Service)
}

func (q *question) subject(service string) view.Subject {
	if q.Connect {
		return view.EndpointsSubject(service)
	}
	return view.ServiceSubject(service)
}

var errUnchecked = fault.Newf(fault.Unavailable, "the ACL token cannot be checked: the servers that know it do not answer")

func (h *Handler) lookUp(ctx context.Context, q *question, datacenter, service string) lookup {
	l := h.find(ctx, q, datacenter, service)
	if h.deps.Rights == nil || (l.err != nil && !errors.Is(l.err, fault.Denied)) {
		return l
	}
	var err error
	switch {
	case q.reader == nil:
		l.who, err = h.deps.Rights(acl.NoWait(ctx), l.datacenter, q.Token)
	case q.isLocal(l.datacenter):
		l.who = q.reader
	default:
		l.who, err = q.reader.InRemote(catalog.Fold(l.datacenter))
	}
	if err == nil && acl.Assumed(l.who.Rules) && service != catalog.AllServices && !readsAll(l.who, q, service) {
		err = errUnchecked
	}
	if err != nil {
		l.found, l.who, l.err, l.filtered = nil, nil, err, l.found != nil
	}
	return l
}

// find is lookUp without the token's rights.
func (h *Handler) find(ctx context.Context, q *question, datacenter, service string) lookup {
	l := lookup{datacenter: cmp.Or(datacenter, q.Client.Datacenter), service: service}
	find := h.deps.Views.Service
	if q.Connect {
		find = h.deps.Views.Endpoints
	}
	if q.Form == listed {
		if l.err = h.followed.admit(&l); l.err != nil {
			return l
		}
		defer h.followed.note(&l)
	}
	if slices.ContainsFunc(q.missed, func(o lookup) bool { return o.isOf(steer.Target{Datacenter: l.datacenter, Service: service}) }) {
		// All names of the list would wait for it once more. It is being fetched, and its arrival wakes the list.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel()
	}
	l.found, l.state, l.err = find(ctx, datacenter, service)
	l.ended = time.Now()
	// After an error, a template would keep its failed instances for as long as a standby datacenter is down.
	if absent, ok := errors.AsType[*view.WasAbsentError](l.err); ok && q.Form != Shares {
		l.state.Stale, l.state.Age, l.err = true, absent.Age, nil
	}
	return l
}

// readable returns the part of the service that the token may read. Hidden instances are removed before the traffic is divided, so
// that neither the traffic shares nor a ?filter reveal anything about them.
func (l *lookup) readable() *view.Service {
	if l.who == nil {
		return l.found
	}
	f := view.Filter{
		Service:  func(name string) bool { return l.who.Allowed(acl.Service, name, acl.Read) },
		Node:     func(name string) bool { return l.who.Allowed(acl.Node, name, acl.Read) },
		Defaults: l.who.Authorizer.Any(acl.Service, "", acl.Read),
	}
	return f.Readable(l.found)
}

// restrict is like readable, but also sets l.filtered if anything was omitted.
func (l *lookup) restrict() *view.Service {
	svc := l.readable()
	l.filtered = l.filtered || (l.found != nil && (svc == nil || len(svc.Instances) < len(l.found.Instances)))
	return svc
}

// equal reports whether two lookups of a service yield the same traffic shares.
func (l *lookup) equal(o lookup) bool {
	switch {
	case l.state.Stale != o.state.Stale, l.state.Lost != o.state.Lost:
		return false
	case (l.err == nil) != (o.err == nil), fault.Of(l.err) != fault.Of(o.err):
		return false
	case (l.who == nil) != (o.who == nil), l.who != nil && (l.who.Rules != o.who.Rules || l.who.DefaultAllow() != o.who.DefaultAllow()):
		return false
	case l.found == nil || o.found == nil || l.found == o.found:
		return l.found == o.found
	}
	// Compare the contents, because a filtered view returns a new copy each time.
	return l.found.Rules == o.found.Rules && slices.Equal(l.found.Instances, o.found.Instances)
}

// doubt returns an error if an empty result cannot be trusted. The views hold only what the agent's DNS token may read, so they can
// lack instances that the request's token may read.
func (h *Handler) doubt(ctx context.Context, q *question, lookups []lookup) error {
	slices.SortFunc(lookups, func(a, b lookup) int { // sort, so that the error does not depend on which lookup finished first
		return cmp.Or(cmp.Compare(a.datacenter, b.datacenter), cmp.Compare(a.service, b.service))
	})
	for _, l := range lookups {
		if l.who == nil { // ACLs are off, the datacenter is unknown, or the token is invalid in that datacenter
			if l.err != nil && catalog.EqualFold(l.datacenter, q.asked()) {
				return l.err
			}
			continue
		}
		if l.service == catalog.AllServices || !l.who.Authorizer.Allowed(acl.Service, l.service, acl.Read) {
			continue
		}
		dns, err := h.deps.Rights(acl.NoWait(ctx), l.datacenter, h.deps.DNSToken())
		if err != nil {
			return fault.Newf(fault.Unavailable, "could not check what the DNS token of this agent may read in %s: %s",
				l.datacenter, err.Error())
		}
		if l.err != nil || !readsAll(dns, q, l.service) {
			return fault.Newf(fault.Unavailable, "this agent sees no instance of %s in %s, "+
				"but its DNS token (acl.tokens.dns, or else default) may not read all of them: give it service:read and node:read",
				l.service, l.datacenter)
		}
	}
	return nil
}

// readsAll reports whether a token may read every possible instance of a service. A Connect request needs read access to all
// services, because a proxy can have any service name.
func readsAll(who *acl.Principal, q *question, service string) bool {
	a := who.Authorizer
	return a.Allowed(acl.Service, service, acl.Read) && a.Under(acl.Node, "", acl.Read) &&
		(!q.Connect || a.Under(acl.Service, "", acl.Read))
}
