package acl

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// Finder looks up policies and roles by ID. Its methods return nil for an unknown ID.
type Finder interface {
	FindPolicy(id string) *Policy
	FindRole(id string) *Role
}

// Grants holds a token's effective policies and roles.
type Grants struct {
	Policies []*Policy // deduplicated; includes synthetic policies for identities and templates
	Roles    []*Role
}

// Grants resolves the token's policies and roles, skipping any that no longer exist.
func (t *Token) Grants(find Finder) Grants {
	g := Grants{}
	g.gather(find, t.Policies, t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies)
	for _, l := range t.Roles {
		r := find.FindRole(l.ID)
		if r == nil || slices.ContainsFunc(g.Roles, func(o *Role) bool { return o.ID == r.ID }) {
			continue
		}
		g.Roles = append(g.Roles, r)
		g.gather(find, r.Policies, r.ServiceIdentities, r.NodeIdentities, r.TemplatedPolicies)
	}
	return g
}

func (g *Grants) gather(find Finder, links []Link, services []ServiceIdentity, nodes []NodeIdentity, templated []TemplatedPolicy) {
	for _, l := range links {
		g.add(find.FindPolicy(l.ID))
	}
	for i := range services {
		g.add(services[i].Policy())
	}
	for i := range nodes {
		g.add(nodes[i].Policy())
	}
	for i := range templated {
		g.add(templated[i].Policy())
	}
}

// add adds a policy unless it is already there. Synthetic policies with the same rules but
// different datacenters are kept separately.
func (g *Grants) add(p *Policy) {
	if p == nil || slices.ContainsFunc(g.Policies, func(o *Policy) bool {
		return o.ID == p.ID && slices.Equal(o.Datacenters, p.Datacenters)
	}) {
		return
	}
	g.Policies = append(g.Policies, p)
}

// Authorizer compiles the policies that apply in datacenter. It fails if one is invalid,
// because skipping that policy could drop a deny rule.
func (g Grants) Authorizer(datacenter string, o Options) (*Authorizer, error) {
	return g.authorizer(datacenter, o, (*Policy).Parse)
}

func (g Grants) authorizer(datacenter string, o Options, parse func(*Policy) (*Rules, error)) (*Authorizer, error) {
	var all []*Rules
	for _, p := range g.Policies {
		if !p.AppliesIn(datacenter) {
			continue
		}
		r, err := parse(p)
		if err != nil {
			return nil, fmt.Errorf("policy %q: %w", p.Name, err)
		}
		all = append(all, r)
	}
	return NewAuthorizer(Merge(all...), o), nil
}

// Fingerprint returns a hash of the rules that apply in a datacenter.
func (g Grants) Fingerprint(datacenter string) string {
	h := sha256.New()
	policies := slices.Clone(g.Policies)
	slices.SortFunc(policies, func(x, y *Policy) int { return cmp.Or(cmp.Compare(x.ID, y.ID), cmp.Compare(x.Rules, y.Rules)) })
	for _, p := range policies {
		if p.AppliesIn(datacenter) {
			fmt.Fprintf(h, "%d:%s%s", len(p.Rules), p.Rules, p.impliedZones())
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// Refusal returns the permission-denied message for the token's accessor ID.
func Refusal(accessor string, r Resource, name string, want Access) string {
	what := fmt.Sprintf("lacks permission '%s:%s'", r, want)
	if name != "" {
		what += fmt.Sprintf(" on %q", name)
	}
	if accessor == AnonymousID {
		return "Permission denied: anonymous token " + what +
			". The anonymous token is used implicitly when a request does not specify a token."
	}
	return fmt.Sprintf("Permission denied: token with AccessorID '%s' %s", accessor, what)
}
