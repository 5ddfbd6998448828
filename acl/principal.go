package acl

import (
	"errors"
	"fmt"
	"time"

	"consul.internal/internal/fault"
)

// Principal represents the holder of a token, together with the token's permissions.
type Principal struct {
	*Authorizer
	Accessor string     // accessor ID; "" if ACLs are disabled
	Name     string     // the token's; after a login at a provider, the person's
	Ends     *time.Time // when the token expires; nil means never
	Rules    string     // fingerprint of the rules; "" if ACLs are disabled
	// Remote is nil unless the principal comes from a token's policies; see InRemote.
	Remote *RemoteRights

	resolved  *Resolution // the servers' reply; nil if the down policy produced this principal
	fullCache int         // the size of the token cache, if the token may be unverified only because that cache has dropped it
	dryRun    *dryRun     // nil except in a principal that DryRun returned
}

// Policies returns the policies that a Resolver fetched for the principal, or nil if the down policy produced it.
func (who *Principal) Policies() []*Policy {
	if who.resolved == nil {
		return nil
	}
	return who.resolved.Policies
}

// Unguarded returns the principal used for all requests when ACLs are disabled.
func Unguarded() *Principal { return &Principal{Authorizer: Everything()} }

// Need returns a permission-denied error if access is not allowed. Clients match on the error text.
func (who *Principal) Need(r Resource, name string, want Access) error {
	if who.Allowed(r, name, want) {
		return nil
	}
	if Assumed(who.Rules) {
		var limit string
		if who.fullCache > 0 {
			limit = fmt.Sprintf(" The token cache has reached its limit of %d MiB, and has dropped tokens.", who.fullCache>>20)
		}
		return fault.Because(fault.DownPolicy, fault.Newf(fault.Denied,
			"Permission denied: the agent cannot check the token, because no server that knows it answers, "+
				`and acl.down_policy does not grant '%s:%s'.%s Run "consul status"`, r, want, limit))
	}
	return ErrMissingPermission("%s", Refusal(who.Accessor, r, name, want))
}

// ErrMissingPermission returns a refusal that another token may overcome. Commands then tell the user how to get such a token.
func ErrMissingPermission(format string, args ...any) error {
	return fault.Because(fault.MissingPermission, fault.Newf(fault.Denied, format, args...))
}

// DeniedByDownPolicy reports whether err is a denial by the down policy, which may stop when the outage ends.
func DeniedByDownPolicy(err error) bool {
	return errors.Is(err, fault.Denied) && errors.Is(err, fault.DownPolicy)
}

func (who *Principal) Expired(now time.Time) bool { return expired(who.Ends, now) }

// ErrNoToken returns the error for an unknown secret. Clients match on its text.
func ErrNoToken() error {
	return fault.Because(fault.UnknownToken, fault.Newf(fault.Denied, "ACL not found"))
}
