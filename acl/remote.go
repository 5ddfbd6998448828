package acl

import (
	"fmt"
	"slices"
	"sync"

	"consul.internal/internal/fault"
	"consul.internal/model/trust"
)

// RemoteRights derives a token's permissions in remote datacenters from the same policies as its local ones. They therefore have no
// cache of their own, in which a deleted token could live on.
type RemoteRights struct {
	policies        []*Policy
	options         Options
	global, machine bool
	limited         bool // a policy applies only in some datacenters
	compiler        Compiler
	compiled        sync.Map // of *Principal, by datacenter; used only if limited is set
}

// NewRemoteRights returns the remote rights of the token with the given secret.
func NewRemoteRights(secret string, token *Resolution, o Options) *RemoteRights {
	return &RemoteRights{
		policies: token.Policies, options: o, global: token.Global, machine: !token.Global && trust.IsMachineToken(token.Accessor, secret),
		limited: slices.ContainsFunc(token.Policies, func(p *Policy) bool { return len(p.Datacenters) > 0 }),
	}
}

// InRemote returns the same token's permissions in a remote datacenter, which must exist. It assumes that the default policy there is the
// local one. A local token is unknown there, unless it belongs to a machine and may read all names.
func (who *Principal) InRemote(datacenter string) (*Principal, error) {
	r := who.Remote
	switch {
	case who.unguarded, Assumed(who.Rules):
		return who, nil
	case r == nil, !r.global && !r.machine:
		return nil, ErrNoToken()
	}
	there := Principal{Authorizer: who.Authorizer, Accessor: who.Accessor, Ends: who.Ends, Rules: who.Rules}
	if r.limited {
		rules, err := r.compile(datacenter)
		if err != nil {
			return nil, fault.With(fault.Denied, err)
		}
		there.Authorizer, there.Rules = rules.WithDefault(who.DefaultAllow()), rules.Rules
	}
	if !r.global && !there.WithDefault(false).ReadsCatalog() {
		return nil, ErrNoToken()
	}
	return &there, nil
}

func (r *RemoteRights) compile(datacenter string) (*Principal, error) {
	if known, ok := r.compiled.Load(datacenter); ok {
		return known.(*Principal), nil
	}
	a, fingerprint, err := r.compiler.Compile(Grants{Policies: r.policies}, datacenter, r.options)
	if err != nil {
		return nil, err
	}
	rules := &Principal{Authorizer: a, Rules: fingerprint}
	r.compiled.Store(datacenter, rules)
	return rules, nil
}

// ReadsCatalog reports whether all services and all nodes may be read.
func (a *Authorizer) ReadsCatalog() bool {
	return a.Under(Service, "", Read) && a.Under(Node, "", Read)
}

// CatalogRights identifies the services and nodes that a token may read. Tokens with equal values read the same in every datacenter.
type CatalogRights struct {
	// Whole is set if the token reads all services and nodes wherever it is valid. Its other rules then make no difference.
	Whole bool

	global, machine, defaultAllow bool
	rules                         string
}

// CatalogRights returns what the principal may read of the catalog.
func (who *Principal) CatalogRights() CatalogRights {
	c := CatalogRights{global: who.unguarded || Assumed(who.Rules), defaultAllow: who.DefaultAllow(), rules: who.Rules}
	r := who.Remote
	if r != nil {
		c.global, c.machine = r.global, r.machine
	}
	switch {
	case r != nil && r.limited && (r.global || r.machine):
		for _, p := range r.policies {
			c.rules += fmt.Sprintf("%q%q", p.Datacenters, p.Rules)
		}
	case who.ReadsCatalog() && !c.machine:
		return CatalogRights{Whole: true, global: c.global}
	}
	return c
}
