package acl

import (
	"cmp"
	"time"

	"consul.internal/internal/fault"
)

// byDefault is the Principal.Rules value for a token that is not cached while no server can be reached. Such a token gets only the
// default policy.
const byDefault = "by default"

// byDenial is the Principal.Rules value for a token that may do nothing, because no server can be reached and the down policy is
// "deny".
const byDenial = "nothing"

// byAllowance is the Principal.Rules value for a token that may do everything, because no server can be reached and the down policy
// is "allow".
const byAllowance = "everything"

// Assumed reports whether rules, a Principal.Rules value, shows that the down policy replaced the token's real permissions.
func Assumed(rules string) bool { return rules == byDefault || rules == byDenial }

// Cached returns the servers' last reply for a secret, or nil. It never contacts a server.
func (r *Resolver) Cached(secret string) *Resolution {
	if who := r.LastKnown(secret); who != nil {
		return who.resolved
	}
	return nil
}

// LastKnown is like Cached, but returns the principal. That may have expired, so it is not fit to permit anything.
func (r *Resolver) LastKnown(secret string) *Principal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tokens.Peek(cmp.Or(secret, AnonymousSecret)); t != nil {
		return t.principal
	}
	return nil
}

// Unverified reports whether the principal has only the default policy, because its token is not cached and no server could be reached. This
// happens only under the down policies that let a token keep its last known permissions.
func (who *Principal) Unverified() bool { return who.Rules == byDefault }

// DownDenial returns an error if the down policy "deny" has taken all rights from the principal.
func (who *Principal) DownDenial() error {
	if who.Rules != byDenial {
		return nil
	}
	return fault.Because(fault.DownPolicy, fault.Newf(fault.Denied,
		`Permission denied: the agent cannot check the token, because no server answers, and acl.down_policy is "deny". Run "consul status"`))
}

// Offline returns what Principal would return if no server answered. It never contacts a server. A secret that the servers did not
// know at its last lookup stays unknown.
func (r *Resolver) Offline(secret string) (*Principal, error) {
	secret, now := cmp.Or(secret, AnonymousSecret), time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, unknown := r.unknown[secret]; unknown && r.cfg.DownPolicy != DownDeny {
		return nil, ErrNoToken()
	}
	old := r.tokens.Get(secret)
	if old != nil && now.Sub(old.at) < r.cfg.TTL {
		return current(old.principal, now)
	}
	return current(r.fallback(old), now)
}
