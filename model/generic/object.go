// Package generic declares the stored objects that share one table and one raft log command.
//
// An object is a JSON value with a kind and a name. It stays in the datacenter where it was written. The package that owns a kind,
// such as server/enrolops, validates and writes its objects. One RPC and one HTTP route list the kinds in Kinds.
package generic

import (
	"encoding/json"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/trust"
)

// These limits let all objects of a kind fit into one reply.
const (
	MaxObjects = 10_000
	MaxBytes   = 4 << 20 // total bytes of all names and values of a kind
)

// KindOrder is the kind of the leader's order of the datacenters. That object is bookkeeping, and no user's data.
const KindOrder = "datacenter-order"

// Kinds returns the kinds that a token with operator:read may list, at GET /v1/KIND and in the history. No token can list another kind.
func Kinds() []string { return []string{trust.KindInvitations, trust.KindMachines} }

// Object is a stored value of any kind. It is immutable.
type Object struct {
	Kind                     string           `cbor:"Kind" json:"-"`
	Level                    capability.Level `cbor:"Level" json:"-"` // the level that all servers need to store the object
	Name                     string
	Value                    json.RawMessage
	CreateIndex, ModifyIndex uint64
}

// CheckRoom returns an error if writing next would exceed MaxObjects or MaxBytes. The stored argument lists the existing objects of
// the same kind.
func CheckRoom(stored []*Object, next *Object) error {
	count, size := 1, len(next.Name)+len(next.Value)
	for _, o := range stored {
		if o.Name != next.Name {
			count, size = count+1, size+len(o.Name)+len(o.Value)
		}
	}
	if count > MaxObjects || size > MaxBytes {
		return fault.Newf(fault.Invalid, "%s: there would be %d objects of %d bytes, and the limits are %d and %d; delete some first",
			next.Kind, count, size, MaxObjects, MaxBytes)
	}
	return nil
}
