package gossip

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

// ManagedKeys are the gossip keys of an enrolled agent. They come from the servers over TLS, and gossip can neither change nor list
// them. The zero value has no keys.
type ManagedKeys struct{ ring memberlist.Keyring }

// Set replaces the keys, even while the pool is open. The first key is used for encryption. Set must not be called concurrently.
func (m *ManagedKeys) Set(texts []string) error {
	keys, err := parseKeys(texts)
	if err != nil || len(keys) == 0 || slices.EqualFunc(keys, m.ring.GetKeys(), bytes.Equal) {
		return err
	}
	errs := []error{m.ring.AddKey(keys[0]), m.ring.UseKey(keys[0])}
	// Only the last key can be removed safely: RemoveKey shifts later keys in place, in a slice shared with readers.
	unwanted := func(key []byte) bool {
		return !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	for have := m.ring.GetKeys(); slices.ContainsFunc(have, unwanted); have = have[:len(have)-1] {
		errs = append(errs, m.ring.RemoveKey(have[len(have)-1]))
	}
	for _, key := range keys {
		errs = append(errs, m.ring.AddKey(key))
	}
	return errors.Join(errs...)
}

// mayBeKeyQuery reports whether serf could interpret a message as a keyring operation.
// serf's decoder also accepts a query encoded as an array, in which the name field is unlabeled.
// Only a message encoded as a map can therefore be ruled out.
func mayBeKeyQuery(buf []byte) bool {
	const fixMap, typeMask = 0x80, 0xf0 // MessagePack
	if buf[0] != msgQuery {
		return false
	}
	var query struct{ Name string }
	if len(buf) < 2 || buf[1]&typeMask != fixMap || !decode(buf[1:], &query) {
		return true
	}
	op, internal := strings.CutPrefix(query.Name, serf.InternalQueryPrefix)
	return internal && slices.Contains([]KeyOp{InstallKey, UseKey, RemoveKey, ListKeys}, KeyOp(op))
}
