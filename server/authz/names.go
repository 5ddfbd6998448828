package authz

import (
	"context"
	"errors"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
)

// nameFilter returns a filter for the services, nodes, intentions and DNS zones that the authorizer may read.
// The rules argument is the authorizer's fingerprint.
func nameFilter(a *acl.Authorizer, rules string, anonymous bool) view.Filter {
	f := view.Filter{Rules: "all", DefaultDeny: !a.DefaultAllow()}
	if !a.ReadsCatalog() {
		f.Service = func(name string) bool { return a.Allowed(acl.Service, name, acl.Read) }
		f.Node = func(name string) bool { return a.Allowed(acl.Node, name, acl.Read) }
		f.Defaults = a.Any(acl.Service, "", acl.Read)
	}
	if !a.ReadsCatalog() || !a.Under(acl.Intention, "", acl.Read) {
		f.Rules = rules
		f.Intentions = func(name string) bool {
			return a.Allowed(acl.Intention, name, acl.Read) && (name == catalog.AllServices || a.Allowed(acl.Service, name, acl.Read))
		}
	}
	if f.HidesQueries = !a.Under(acl.Query, "", acl.Read); f.HidesQueries {
		f.Rules = rules
	}
	if !a.Under(acl.DNSZone, "", acl.Read) {
		f.Rules = rules
		f.Zone = func(name string) bool { return a.Allowed(acl.DNSZone, name, acl.Read) }
		// Hide forwarded zones from an anonymous token that cannot read any service. An anonymous token that can read services
		// implies that agents answer DNS without a token, so they need those zones.
		if f.HidesForwarded = anonymous && !a.Any(acl.Service, "", acl.Read); f.HidesForwarded {
			f.Rules += " anonymous"
		}
	}
	if a.DefaultAllow() {
		f.Rules += " allow"
	}
	return f
}

var errUnchecked = fault.Newf(fault.Unavailable, "the primary datacenter cannot be reached to check the ACL token: %w", view.ErrNoRights)

// Unchecked returns an error if the rules come from the ACL down policy rather than from a verified token, and hide some names. The
// error keeps the caller from reporting the hidden names as nonexistent.
func Unchecked(a *acl.Authorizer, rules string) error {
	if acl.Assumed(rules) && !a.ReadsCatalog() {
		return errUnchecked
	}
	return nil
}

// Lags reports whether this server's state may lack committed writes.
func (r *Authorizer) Lags() bool { return !r.store.CaughtUp() || r.store.Age() > steer.StaleAfter }

// MayHaveMissed reports whether secret may be unknown only because this server lags behind the raft log. The caller must then send
// the agent to another server, because an agent drops its cached names when its token is refused (rule G2 in test/judge).
func (r *Authorizer) MayHaveMissed(secret string) bool {
	return secret != "" && r.storesAgentTokens() && (r.Lags() || r.awaitsSecrets()) && !r.Stores(secret)
}

// CannotRefuse is MayHaveMissed for an agent's question about a token, whose refusal deletes the token from the agent's cache. A deleted
// token must stay refused during an outage, so it leaves out a server that has merely lost its leader, and one that once had the token.
// cached is the agent's copy, or nil.
func (r *Authorizer) CannotRefuse(secret string, cached *acl.Cached) bool {
	now := r.store.State().ACLs(nil)
	switch {
	case r.store.CaughtUp() && !r.awaitsSecrets(), now.TokenBySecret(secret) != nil:
		return false
	case cached == nil:
		return r.storesAgentTokens()
	case cached.Global && r.asksPrimary(): // the primary decides
		return false
	}
	return cached.Index == 0 || now.TokenIndex() < cached.Index
}

// storesAgentTokens reports whether only this datacenter can know the agents' tokens. Those of enrolled machines are local.
func (r *Authorizer) storesAgentTokens() bool { return !r.asksPrimary() || r.cfg.Enrolled }

// Stores reports whether this server's state has the token.
func (r *Authorizer) Stores(secret string) bool {
	return r.store.State().ACLs(nil).TokenBySecret(secret) != nil
}

// awaitsSecrets reports whether the leader is replacing the secrets of machines just now. An agent uses its new secret at once,
// which can be before a server that was cut off notices that it lags.
func (r *Authorizer) awaitsSecrets() bool {
	return r.cfg.NewTokens != nil && time.Since(r.cfg.NewTokens()) < 2*steer.StaleAfter
}

// SubscriberFilter is NameFilter for the token of another agent, which may be newer than this server's state. It is a view.FilterFunc.
func (r *Authorizer) SubscriberFilter(ctx context.Context, secret string) (view.Filter, error) {
	f, err := r.NameFilter(ctx, secret)
	return f, r.unlessMissed(secret, err)
}

// FilterOf returns the name filter for a token, from an earlier reply of the primary datacenter.
func (r *Authorizer) FilterOf(said *acl.Resolution) (view.Filter, error) {
	a, rules, err := r.compiler.Compile(acl.Grants{Policies: said.Policies}, r.cfg.Datacenter, r.cfg.Options)
	blocked := r.store.State().ACLs(nil).Block(said.Accessor) != nil
	if err != nil || blocked || (said.Ends != nil && !time.Now().Before(*said.Ends)) {
		return view.Filter{}, view.ErrNoToken
	}
	return nameFilter(a.WithDefault(r.policy.Load().allow), rules, said.Accessor == acl.AnonymousID), nil
}

// MayShare reports whether this server may relay a remote datacenter's names to a subscriber with a different token. own is the
// token with which the server fetched the names, and subscriber is the subscriber's token.
//
// Both tokens must be able to read all names in that datacenter, so that nothing leaks and nothing appears to be missing. The
// remote default policy is unknown, so the subscriber's token needs explicit rules.
//
// The error is view.ErrServerToken if this server's token is at fault, in which case another server may succeed.
func (r *Authorizer) MayShare(ctx context.Context, datacenter, own, subscriber string) (bool, error) {
	ok, err := r.readsAllIn(ctx, datacenter, subscriber, false)
	if err != nil && !r.asksPrimary() && r.awaitsBootstrap(r.store.State().ACLs(nil)) {
		return false, fault.Newf(fault.Unavailable, "this server has no ACL tokens yet: run \"consul acl bootstrap\"")
	}
	if err != nil {
		return false, r.unlessMissed(subscriber, err)
	}
	ownOK, err := r.readsAllIn(ctx, datacenter, own, r.policy.Load().allow)
	switch {
	case err != nil && fault.Of(err) != fault.Denied:
		return false, err
	case !ownOK && (ok || own == "" || err != nil):
		return false, view.ErrServerToken
	}
	return ok && ownOK, nil
}

// ReadsQueries reports whether a subscriber for which MayShare holds may also read all prepared queries of that datacenter. While the
// token is being looked up, it reports true, because another pass follows.
func (r *Authorizer) ReadsQueries(ctx context.Context, datacenter, secret string) bool {
	there, err := r.rightsIn(ctx, datacenter, secret)
	return errors.Is(err, acl.ErrPending) || (there != nil && there.WithDefault(false).Under(acl.Query, "", acl.Read))
}

// readsAllIn reports whether a secret may read all services and nodes of a remote datacenter.
func (r *Authorizer) readsAllIn(ctx context.Context, datacenter, secret string, defaultAllow bool) (bool, error) {
	there, err := r.rightsIn(ctx, datacenter, secret)
	return there != nil && there.WithDefault(defaultAllow).ReadsCatalog(), err
}

// ReadableIn filters the instances of a remote datacenter down to those that the token may read. It assumes that the remote default
// policy equals the local one.
func (r *Authorizer) ReadableIn(ctx context.Context, datacenter, secret string, all []*catalog.Instance) ([]*catalog.Instance, error) {
	there, err := r.rightsIn(ctx, datacenter, secret)
	if there == nil {
		return nil, err
	}
	v := &Filter{Principal: &acl.Principal{Authorizer: there.WithDefault(r.policy.Load().allow)}}
	return v.Instances(all), nil
}

// rightsIn returns the rules that apply to a token in a remote datacenter. It returns nil for a local token, which remote
// datacenters do not accept. The exception is a machine's token that reads all names, for which this server substitutes its own
// token.
func (r *Authorizer) rightsIn(ctx context.Context, datacenter, secret string) (*acl.Authorizer, error) {
	b, err := r.Authenticate(ctx, secret)
	if err != nil || (b.Token.Local && !ofMachine(b.Token)) {
		return nil, err
	}
	if acl.Assumed(b.Rules) {
		return nil, errUnchecked
	}
	grants := acl.Grants{Policies: b.policies}
	rules := grants.Fingerprint(datacenter)
	there := r.remote.get(rules)
	if there == nil {
		if there, _, err = r.compiler.Compile(grants, datacenter, acl.Options{}); err != nil {
			return nil, fault.With(fault.Denied, err)
		}
		r.remote.put(rules, there, b.policies)
	}
	if b.Token.Local && !there.ReadsCatalog() {
		return nil, nil
	}
	return there, nil
}
