package acl

import (
	"slices"
	"sync"
)

const (
	// largeRules is the length of a token's rules from which a Compiler shares its work. Parsing that much takes about a millisecond.
	largeRules = 4 << 10
	// maxCompiled limits the policies, and the combinations of policies, that a Compiler keeps.
	maxCompiled = 16
)

// Compiler compiles the rules of tokens. A change of ACLs makes all waiting requests resolve their tokens at once, and parsing takes
// about 200 times the size of the rules in memory. Large rules are therefore compiled one at a time, and the results are shared.
// The zero value is ready for use.
type Compiler struct {
	mu       sync.Mutex      // held while compiling
	parsed   []parsedPolicy  // oldest first
	compiled []compiledGrant // oldest first
}

type parsedPolicy struct {
	policy *Policy
	rules  *Rules
}

type compiledGrant struct {
	policies    []*Policy // those that apply in the datacenter
	options     Options
	authorizer  *Authorizer
	fingerprint string
}

// sameRules is quick for two versions of the state that share a policy's text.
func sameRules(a, b *Policy) bool {
	return a.ID == b.ID && a.Rules == b.Rules && a.impliedZones() == b.impliedZones()
}

// Compile returns the results of g.Authorizer and g.Fingerprint.
func (c *Compiler) Compile(g Grants, datacenter string, o Options) (_ *Authorizer, fingerprint string, err error) {
	policies := slices.DeleteFunc(slices.Clone(g.Policies), func(p *Policy) bool { return !p.AppliesIn(datacenter) })
	size := 0
	for _, p := range policies {
		size += len(p.Rules)
	}
	if size < largeRules {
		a, err := g.Authorizer(datacenter, o)
		return a, g.Fingerprint(datacenter), err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.compiled {
		if known.options == o && slices.EqualFunc(known.policies, policies, sameRules) {
			return known.authorizer, known.fingerprint, nil
		}
	}
	a, err := g.authorizer(datacenter, o, c.parse)
	if err != nil {
		return nil, "", err
	}
	fingerprint = g.Fingerprint(datacenter)
	c.compiled = appendNewest(c.compiled, compiledGrant{policies, o, a, fingerprint})
	return a, fingerprint, nil
}

// parse is like Policy.Parse. The caller holds c.mu.
func (c *Compiler) parse(p *Policy) (*Rules, error) {
	for _, known := range c.parsed {
		if sameRules(known.policy, p) {
			return known.rules, nil
		}
	}
	rules, err := p.Parse()
	if err == nil && len(p.Rules) >= largeRules { // small ones, such as node identities, would displace the large policy beside them
		c.parsed = appendNewest(c.parsed, parsedPolicy{p, rules})
	}
	return rules, err
}

// appendNewest appends to a list, and drops its oldest element if it is full.
func appendNewest[T any](list []T, newest T) []T {
	if len(list) == maxCompiled {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, newest)
}
