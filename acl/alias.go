package acl

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// An alias replaces a secret in requests, caches and subscriptions, so it is a string too. Secrets are UUIDs, so they never
// start with this prefix.
const aliasPrefix = "alias:"

// InvalidAlias is an alias that matches no token. Every server refuses it like an unknown secret.
const InvalidAlias = aliasPrefix

// Alias returns the alias that the branch with the given site ID receives instead of a token's secret.
func Alias(accessor, secret, siteID string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte("alias of a token at the branch " + siteID))
	return aliasPrefix + accessor + ":" + hex.EncodeToString(mac.Sum(nil))
}

// IsAlias reports whether a request's token has the form of an alias.
func IsAlias(token string) bool { return strings.HasPrefix(token, aliasPrefix) }

// AliasAccessor returns the accessor ID that an alias names. It does not verify the alias.
func AliasAccessor(alias string) string {
	accessor, _, _ := strings.Cut(strings.TrimPrefix(alias, aliasPrefix), ":")
	return accessor
}

// Unalias returns the secret behind a branch's alias, or InvalidAlias. secretOf returns "" for an unknown token.
func Unalias(alias, siteID string, secretOf func(accessor string) string) string {
	accessor := AliasAccessor(alias)
	secret := secretOf(accessor)
	if secret == "" || !hmac.Equal([]byte(alias), []byte(Alias(accessor, secret, siteID))) {
		return InvalidAlias
	}
	return secret
}
