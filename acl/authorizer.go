package acl

import (
	"slices"
	"strings"
)

// Authorizer decides what a token may do. It is immutable.
type Authorizer struct {
	defaultAccess Access // Write or Deny; used when no rule matches
	unguarded     bool   // allow everything, including ACL management
	rules         *Rules
	lengths       [resources][]int // distinct prefix lengths in rules, longest first
	keyListPolicy bool             // listing keys requires List instead of Read
	strict        *Authorizer      // the same rules under default deny; nil unless the default is allow
}

// Everything returns an Authorizer that grants every request, including ACL management.
func Everything() *Authorizer {
	return &Authorizer{defaultAccess: Write, unguarded: true, rules: &Rules{}}
}

// Options holds the datacenter-wide settings that affect authorization.
type Options struct {
	DefaultAllow  bool // allow requests that match no rule, except for access to ACLs
	KeyListPolicy bool // listing keys requires "list"
}

func NewAuthorizer(rules *Rules, o Options) *Authorizer {
	rules = rules.folded()
	a := &Authorizer{defaultAccess: Deny, rules: rules, keyListPolicy: o.KeyListPolicy}
	for i := range resources {
		for p := range rules.names[i].prefix {
			if !slices.Contains(a.lengths[i], len(p)) {
				a.lengths[i] = append(a.lengths[i], len(p))
			}
		}
		slices.SortFunc(a.lengths[i], func(x, y int) int { return y - x })
	}
	return a.WithDefault(o.DefaultAllow)
}

// WithDefault returns an Authorizer with the same rules and the given default policy.
func (a *Authorizer) WithDefault(allow bool) *Authorizer {
	switch {
	case a.unguarded, allow == (a.strict != nil):
		return a
	case !allow:
		return a.strict
	}
	open := *a
	open.defaultAccess, open.strict = Write, a
	return &open
}

// Allowed reports whether the wanted level of access to a resource is granted. For unnamed
// resources, such as Operator, name is empty.
func (a *Authorizer) Allowed(r Resource, name string, want Access) bool {
	if a.unguarded {
		return true
	}
	if r == Intention && name == "*" { // a wildcard intention applies to every service
		if want == Write {
			return a.Under(r, "", want)
		}
		return a.Any(r, "", want)
	}
	if want == List && !a.keyListPolicy {
		want = Read
	}
	return enough(a.access(r, name), want)
}

// Under reports whether access is allowed to every name with the given prefix. Deleting a tree of keys requires such access.
func (a *Authorizer) Under(r Resource, prefix string, want Access) bool {
	if a.unguarded {
		return true
	}
	prefix = r.fold(prefix)
	if !enough(a.byPrefix(r, prefix), want) {
		return false
	}
	for _, m := range []map[string]Access{a.rules.names[r].exact, a.rules.names[r].prefix} {
		for name, given := range m {
			if strings.HasPrefix(name, prefix) && !enough(given, want) {
				return false
			}
		}
	}
	return true
}

// Any reports whether access may be allowed to at least one name with the given prefix.
func (a *Authorizer) Any(r Resource, prefix string, want Access) bool {
	prefix = r.fold(prefix)
	if a.unguarded || enough(a.byPrefix(r, prefix), want) {
		return true
	}
	for _, m := range []map[string]Access{a.rules.names[r].exact, a.rules.names[r].prefix} {
		for name, given := range m {
			if strings.HasPrefix(name, prefix) && enough(given, want) {
				return true
			}
		}
	}
	return false
}

func enough(given, want Access) bool { return given != Deny && given >= want }

// access returns the access that the most specific rule grants.
func (a *Authorizer) access(r Resource, name string) Access {
	if !r.named() {
		return a.global(r)
	}
	name = r.fold(name)
	if given := a.rules.names[r].exact[name]; given != None {
		return given
	}
	return a.byPrefix(r, name)
}

// global returns the access level for an unnamed resource. Mesh and Peering fall back to the
// operator rule. Access to ACLs always requires an explicit rule.
func (a *Authorizer) global(r Resource) Access {
	given := a.rules.global[r]
	switch {
	case given != None:
		return given
	case r == Mesh || r == Peering:
		return a.global(Operator)
	case r == ACL:
		return Deny
	}
	return a.defaultAccess
}

// byPrefix returns the access granted by the longest matching prefix rule, or the default.
func (a *Authorizer) byPrefix(r Resource, name string) Access {
	for _, n := range a.lengths[r] {
		if n <= len(name) {
			if given := a.rules.names[r].prefix[name[:n]]; given != None {
				return given
			}
		}
	}
	return a.defaultAccess
}

// DefaultAllow reports whether the default policy is allow.
func (a *Authorizer) DefaultAllow() bool { return a.defaultAccess == Write }
