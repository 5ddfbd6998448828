package acl

// byDefault is the fingerprint of a principal that has only the default policy, because its
// token is neither cached nor could a server be asked.
const byDefault = "by default"

// Unverified reports whether no server could be asked about the token, while the down policy
// permits the use of what was last known about it.
func (b *Principal) Unverified() bool { return b.Rules == byDefault }
