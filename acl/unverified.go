package acl

// byDefault is the fingerprint of a principal that has only the default policy, because its
// token is not cached and no server could be reached.
const byDefault = "by default"

// Unverified reports whether no server could verify the token, and the down policy
// permits the use of its last known rights.
func (b *Principal) Unverified() bool { return b.Rules == byDefault }
