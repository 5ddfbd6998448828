package acl

import "cmp"

// byDefault is the Principal.Rules value for a token that is not cached while no server can be reached. Such a token gets only the
// default policy.
const byDefault = "by default"

// byDenial is the Principal.Rules value for a token that may do nothing, because no server can be reached and the down policy is
// "deny".
const byDenial = "nothing"

// Assumed reports whether rules, a Principal.Rules value, shows that the down policy replaced the token's real permissions.
func Assumed(rules string) bool { return rules == byDefault || rules == byDenial }

// Cached returns the servers' last reply for a secret, or nil. It never contacts a server.
func (r *Resolver) Cached(secret string) *Resolution {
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
