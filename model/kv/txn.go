package kv

import (
	"fmt"

	"consul.internal/model/catalog"
)

// Op is one operation in a transaction. Exactly one field is set.
type Op struct {
	KV      *KeyOp     `json:",omitempty" cbor:",omitempty"`
	Node    *NodeOp    `json:",omitempty" cbor:",omitempty"`
	Service *ServiceOp `json:",omitempty" cbor:",omitempty"`
	Check   *CheckOp   `json:",omitempty" cbor:",omitempty"`
}

// KeyOp is an operation on a key, or on all keys with a prefix.
type KeyOp struct {
	Verb    Verb
	Key     string
	Value   []byte `cbor:",omitempty"`
	Flags   uint64 `cbor:",omitempty"`
	Index   uint64 `cbor:",omitempty"` // for CAS, DeleteCAS and CheckIndex
	Session string `cbor:",omitempty"`
}

type NodeOp struct {
	Verb Verb
	Node catalog.Node
}

type ServiceOp struct {
	Verb    Verb
	Node    string
	Service catalog.Service
}

type CheckOp struct {
	Verb  Verb
	Check catalog.Check
}

// Result holds the record returned by one operation in a transaction.
type Result struct {
	KV      *Entry           `json:",omitempty" cbor:",omitempty"`
	Node    *catalog.Node    `json:",omitempty" cbor:",omitempty"`
	Service *catalog.Service `json:",omitempty" cbor:",omitempty"`
	Check   *catalog.Check   `json:",omitempty" cbor:",omitempty"`
}

// OpError describes an operation that caused its transaction to fail.
type OpError struct {
	OpIndex int
	What    string
}

// TxnError is the error returned for a failed transaction. It lists every operation that failed.
type TxnError []OpError

func (f TxnError) Error() string {
	if len(f) == 0 {
		return "transaction failed"
	}
	return fmt.Sprintf("transaction failed: operation %d: %s", f[0].OpIndex, f[0].What)
}

// verb returns the verb and the type of an operation, and whether the type supports the verb.
func (o *Op) verb() (v Verb, noun string, known bool) {
	switch {
	case o.KV != nil:
		return o.KV.Verb, "KV", o.KV.Verb.OfKeys()
	case o.Node != nil:
		return o.Node.Verb, "Node", o.Node.Verb.OfCatalog()
	case o.Service != nil:
		return o.Service.Verb, "Service", o.Service.Verb.OfCatalog()
	case o.Check != nil:
		return o.Check.Verb, "Check", o.Check.Verb.OfCatalog()
	}
	return "", "", false
}

// Changes reports whether the operation can modify the state.
func (o *Op) Changes() bool {
	v, _, known := o.verb()
	return known && v.Changes()
}

// Reads reports whether the operation is a single-record read: Get or GetOrEmpty.
func (o *Op) Reads() bool {
	v, _, _ := o.verb()
	return v == Get || v == GetOrEmpty
}

// ValidateOps validates ops as far as possible without the stored state. It returns an error for each
// operation that can never succeed.
func ValidateOps(ops []Op) TxnError {
	var failed TxnError
	for i := range ops {
		if what := ops[i].validate(); what != "" {
			failed = append(failed, OpError{i, what})
		}
	}
	return failed
}

func (o *Op) validate() string {
	v, noun, known := o.verb()
	switch {
	case noun == "":
		return "" // an empty operation does nothing, as in Consul
	case !known:
		return fmt.Sprintf("unknown %s verb %q", noun, v)
	case o.KV != nil:
		return o.KV.validate()
	default:
		return ""
	}
}

func (o *KeyOp) validate() string {
	switch {
	case o.Key == "" && o.Verb != GetTree && o.Verb != DeleteTree:
		return "Must provide key"
	case len(o.Key) > MaxKey:
		return fmt.Sprintf("the key is too long: %d bytes, at most %d", len(o.Key), MaxKey)
	case o.Session == "" && (o.Verb == Lock || o.Verb == Unlock):
		return "missing session"
	}
	return ""
}
