package acl

import (
	"consul.internal/internal/lru"
)

// DefaultCacheBytes is the memory for cached tokens at a client agent, whose programs use few.
const DefaultCacheBytes = 16 << 20

// CacheCost estimates the memory of a cached token. Tokens of one group share their policies and compiled rules.
func CacheCost(group string, policies []*Policy) lru.Cost {
	const (
		token     = 1 << 10
		compiled  = 2 << 10 // the empty tables of an Authorizer
		policy    = 256
		rulesByte = 3 // the text, and its compiled form
	)
	cost := lru.Cost{Own: token, Group: group, Shared: compiled}
	for _, p := range policies {
		cost.Shared += policy + len(p.Description) + rulesByte*len(p.Rules)
	}
	return cost
}
