package acl

import "cmp"

// byDefault is the fingerprint of a principal that has only the default policy, because its
// token is not cached and no server could be reached.
const byDefault = "by default"

// byDenial is the fingerprint of a principal that may do nothing, because no server could be reached and
// the down policy is "deny".
const byDenial = "nothing"

// Assumed reports whether a fingerprint is that of rights which the down policy has put in place of the token's own.
func Assumed(rules string) bool { return rules == byDefault || rules == byDenial }

// Cached returns the servers' last reply for a secret, or nil. It asks nobody.
func (r *Resolver) Cached(secret string) *Resolved {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tokens[cmp.Or(secret, AnonymousSecret)]; t != nil {
		return t.principal.resolved
	}
	return nil
}

// Unverified reports whether no server could verify the token, and the down policy
// permits the use of its last known rights.
func (b *Principal) Unverified() bool { return b.Rules == byDefault }
