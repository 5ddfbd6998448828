package tokens

import (
	"crypto/sha256"
	"encoding/hex"
)

// Nobody is an owner value that matches no token: Owner never returns it.
const Nobody = "nobody"

// Owner returns a hash of secret. Catalog data that is cached on disk is tagged with this hash, so that data read with one token is
// never served under another.
func Owner(secret string) string {
	if secret == "" {
		return "anonymous" // like Nobody, it cannot collide with a hash
	}
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:8]) // 64 bits are enough to tell the tokens of one agent apart
}
