package rpc

import "consul.internal/generic"

// The operations on objects of generic kinds. A server that does not know the kind returns fault.NotFound.
var (
	ObjectApply = Method[ObjectApplyRequest, ObjectApplyReply]{Name: "Object.Apply", Where: ByHandler}
	ObjectList  = Method[ObjectListRequest, ObjectListReply]{Name: "Object.List", Idempotent: true}
)

// ObjectApplyRequest writes or deletes an object.
type ObjectApplyRequest struct {
	Target
	Forwarding
	Kind, Name string
	Value      []byte // JSON
	Delete     bool
	CAS        *uint64 // the ModifyIndex that the object must have, or 0 if it must not exist; optional
}

// ObjectApplyReply has Done unless the CAS has failed.
type ObjectApplyReply struct{ Done bool }

// ObjectListRequest asks for the objects of a kind, or for the one with Name.
type ObjectListRequest struct {
	ReadOptions
	Kind, Name string
	// Replicates asks for an empty list even without the right to read, so that a replication token needs no right for a kind
	// that nobody uses.
	Replicates bool
}

// ObjectListReply has the objects, sorted by name.
type ObjectListReply struct {
	ReadMeta
	Objects []*generic.Object
}
