package acl

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// MaxBlocks limits the number of blocked tokens in a datacenter, because client agents keep the whole list.
const MaxBlocks = 256

// Block makes one datacenter refuse a token. Creating a Block does not involve the primary datacenter, and it is not replicated to
// other datacenters.
type Block struct {
	AccessorID  string
	Description string
	BlockedBy   string // accessor ID of the token that made the block
	CreateTime  time.Time
	// TokenGoneTime is when the leader found that the token no longer exists.
	TokenGoneTime *time.Time `json:",omitempty"`
	// Secret is the digest of the token's secret, or empty if the leader did not know the secret. It lets a server recognize a
	// token that is neither stored nor cached on that server.
	Secret Digest `json:"-" cbor:"Secret,omitempty"`
}

// Digest identifies an accessor ID or a secret without revealing it.
type Digest string

func SecretDigest(secret string) Digest {
	sum := sha256.Sum256([]byte(secret))
	return Digest(hex.EncodeToString(sum[:16]))
}

// AccessorDigest returns the digest of an accessor ID, whose case does not matter.
func AccessorDigest(accessor string) Digest { return SecretDigest(strings.ToLower(accessor)) }

// ErrBlocked returns the error for a blocked token. Its text ends with the text of ErrNoToken, so that clients treat both errors
// alike.
func ErrBlocked(accessor, datacenter string) error {
	return fault.Because(fault.BlockedToken,
		fault.Newf(fault.Denied, "the token with AccessorID '%s' is blocked in datacenter %s: ACL not found", accessor, datacenter))
}

// Forget removes the cached tokens for which gone(accessor ID) is true, so that the down policy cannot use them while the servers
// are unreachable.
func (r *Resolver) Forget(gone func(accessor string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for secret, t := range r.tokens.All() {
		if gone(t.principal.Accessor) {
			r.tokens.Delete(secret)
		}
	}
}

// SecretOf returns the secret of a cached token, or "".
func (r *Resolver) SecretOf(accessor string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for secret, t := range r.tokens.All() {
		if strings.EqualFold(t.principal.Accessor, accessor) {
			return secret
		}
	}
	return ""
}
