package acl

import (
	"time"

	"consul.internal/internal/fault"
)

// Principal is the owner of a token with its permissions.
type Principal struct {
	*Authorizer
	Accessor string     // accessor ID; "" without access control
	Ends     *time.Time // expiration of the token; nil means never
	Rules    string     // fingerprint of the rules; "" without access control

	resolved *Resolved // the servers' reply; nil if it comes from the down policy
	dryRun   *dryRun   // optional; see DryRun
}

// Policies returns the policies of a principal from a Resolver; none if the down policy applies.
func (b *Principal) Policies() []*Policy {
	if b.resolved == nil {
		return nil
	}
	return b.resolved.Policies
}

// Unguarded returns the principal of all requests without access control.
func Unguarded() *Principal { return &Principal{Authorizer: Everything()} }

// Need returns a permission-denied error if access is not allowed. Clients know the text.
func (b *Principal) Need(r Resource, name string, want Access) error {
	if b.Allowed(r, name, want) {
		return nil
	}
	return fault.Newf(fault.Denied, "%s", Refusal(b.Accessor, r, name, want))
}

// Expired reports whether the token has expired.
func (b *Principal) Expired(now time.Time) bool { return b.Ends != nil && !now.Before(*b.Ends) }

// ErrNoToken returns the error for an unknown secret. Clients know the text.
func ErrNoToken() error { return fault.Newf(fault.Denied, "ACL not found") }
