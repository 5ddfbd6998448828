package trust

import (
	"crypto/x509"
	"encoding/hex"
	"slices"
	"strings"
)

// A machine's initial secrets are derived from its seed, which the servers have seen. These secrets are generation 0.
// After a theft, a new root starts a generation whose secrets are random.
// Such a secret consists of 12 random bytes, its generation, and a 3-byte checksum that ties it to its accessor ID.
// A server can thus tell from a stored token alone whether the token belongs to a machine, and whether it is outdated.

const (
	secretRandom = 12
	// unitNewTokens is the organizational unit of a root that starts a generation.
	unitNewTokens = "replaces the tokens of machines"
)

// TokenGeneration returns the generation that the secrets of machines must have: the position of the last root that replaces them.
func (l *Ledger) TokenGeneration() int {
	for i, r := range slices.Backward(l.Roots) {
		if root, err := x509.ParseCertificate(r.Cert); err == nil && hasUnit(root, unitNewTokens) {
			return i
		}
	}
	return 0
}

// NewTokenSecret returns a random secret for a machine's token.
func NewTokenSecret(accessor string, generation int) string {
	return checkedSecret(append(random(secretRandom), byte(generation)), accessor)
}

func checkedSecret(body []byte, accessor string) string {
	return uuidOf(slices.Concat(body, derive(body, "secret of "+accessor)))
}

// GenerationOf returns the generation of a token's secret. ok is false unless the token belongs to a machine.
func GenerationOf(accessor, secret string) (generation int, ok bool) {
	if secret != "" && AccessorOf(secret) == accessor {
		return 0, true
	}
	raw, _ := hex.DecodeString(strings.ReplaceAll(secret, "-", ""))
	if len(raw) <= secretRandom || checkedSecret(raw[:secretRandom+1], accessor) != secret {
		return 0, false
	}
	return int(raw[secretRandom]), true
}

// RetiringAccessor returns the accessor ID of the token that keeps a replaced secret valid for some seconds. It sorts after the
// machine's own accessor ID, so that a secondary datacenter frees the secret before it copies that token.
func RetiringAccessor(secret string) string {
	const last = "ffffffff"
	return last + AccessorOf(secret)[len(last):]
}

// IsMachineToken reports whether a token was created by the servers for an enrolled machine.
func IsMachineToken(accessor, secret string) bool {
	_, ok := GenerationOf(accessor, secret)
	return ok || (secret != "" && accessor == RetiringAccessor(secret))
}
