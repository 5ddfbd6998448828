package trust

import (
	"cmp"
	"encoding/base64"
	"slices"
)

// Keyring holds the gossip keys of one pool.
type Keyring struct {
	Keys       []string `json:",omitempty"` // in base64; the first key encrypts
	Next       string   `json:",omitempty"` // the key that a running rotation ends with
	Generation int64    // grows with each change
	// Exposures is the result of Ledger.Exposures at the start of the last rotation. The keys are outdated if that has changed.
	Exposures int
}

// NewKeyring returns a keyring with the keys of an existing pool, which count as outdated immediately.
// If no keys are given, it generates a random key.
func NewKeyring(keys []string, exposures int) Keyring {
	if len(keys) > 0 {
		return Keyring{Keys: keys, Generation: 1}
	}
	return Keyring{Keys: []string{newGossipKey()}, Generation: 1, Exposures: exposures}
}

func newGossipKey() string { return base64.StdEncoding.EncodeToString(random(32)) }

// Settled reports whether no rotation is in progress or due.
func (k Keyring) Settled(exposures int) bool { return k.Next == "" && k.Exposures == exposures }

// Rotate performs the next of the three rotation steps: install a new key, encrypt with it, and remove all other keys.
func (k Keyring) Rotate(exposures int) Keyring {
	switch {
	case k.Next == "":
		k.Next, k.Exposures = newGossipKey(), exposures
		return k.With(append(slices.Clip(k.Keys), k.Next))
	case k.Keys[0] != k.Next:
		return k.With(append([]string{k.Next}, k.Without(k.Next)...))
	}
	k.Next = ""
	return k.With(k.Keys[:1])
}

// With returns the next generation of k, which has the given keys.
func (k Keyring) With(keys []string) Keyring {
	k.Keys, k.Generation = keys, k.Generation+1
	return k
}

// Without returns all keys except one.
func (k Keyring) Without(key string) []string {
	return slices.DeleteFunc(slices.Clone(k.Keys), func(other string) bool { return other == key })
}

// replaces reports whether k wins a merge. Two leaders can rotate the WAN key at once, so the keys break a tie.
func (k Keyring) replaces(old Keyring) bool {
	return len(k.Keys) > 0 && cmp.Or(cmp.Compare(k.Generation, old.Generation), slices.Compare(k.Keys, old.Keys)) > 0
}
