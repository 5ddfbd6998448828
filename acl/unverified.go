package acl

import "cmp"

// byDefault is the fingerprint of a principal that has only the default policy, because its
// token is not cached and no server could be reached.
const byDefault = "by default"

// byDenial is the fingerprint of a principal that may do nothing, because no server could be reached and
// the down policy is "deny".
const byDenial = "nothing"

// Assumed reports whether rules is the fingerprint of permissions that the down policy substituted for a token's real permissions.
func Assumed(rules string) bool { return rules == byDefault || rules == byDenial }

// Cached returns the servers' last reply for a secret, or nil. It never contacts a server.
func (r *Resolver) Cached(secret string) *Resolved {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tokens[cmp.Or(secret, AnonymousSecret)]; t != nil {
		return t.principal.resolved
	}
	return nil
}

// Unverified reports whether b has only the default policy, because its token is not cached and no server could be reached. This
// happens only under the down policies that let a token keep its last known permissions.
func (b *Principal) Unverified() bool { return b.Rules == byDefault }
