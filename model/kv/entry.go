package kv

import (
	"slices"
	"strings"
)

// Entry is a key with its value.
type Entry struct {
	LockIndex   uint64 `cbor:",omitempty"` // number of times that the key was locked
	Key         string
	Flags       uint64 `cbor:",omitempty"`                   // opaque value for use by clients
	Value       []byte `cbor:",omitempty"`                   // nil if empty
	Session     string `json:",omitempty" cbor:",omitempty"` // session that holds the lock
	CreateIndex uint64
	ModifyIndex uint64
}

// Same reports whether two entries of the same key are equal except for their indexes.
func (e *Entry) Same(other *Entry) bool {
	return e.LockIndex == other.LockIndex && e.Flags == other.Flags && e.Session == other.Session && slices.Equal(e.Value, other.Value)
}

// Bare returns a copy of the entry without its value.
func (e *Entry) Bare() *Entry {
	c := *e
	c.Value = nil
	return &c
}

// AddName appends key to the sorted list names, unless that would create a duplicate. If separator
// is not empty, key is first truncated after the first separator that follows prefix.
func AddName(names []string, key, prefix, separator string) []string {
	if separator != "" {
		if i := strings.Index(key[len(prefix):], separator); i >= 0 {
			key = key[:len(prefix)+i+len(separator)]
		}
	}
	if n := len(names); n > 0 && names[n-1] == key {
		return names
	}
	return append(names, key)
}

// Limits that cannot be configured.
const (
	// MaxKey is the maximum length of a key in bytes. A key must fit in an HTTP request header.
	MaxKey = 32 << 10
	// MaxOps is the maximum number of operations in a transaction, as in Consul.
	MaxOps = 128
)
