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

// ObjectApplyReply reports whether the write was applied. Done is false if the CAS check failed.
type ObjectApplyReply struct{ Done bool }

// ObjectListRequest asks for all objects of a kind or, if Name is set, for a single object.
type ObjectListRequest struct {
	ReadOptions
	Kind, Name string
	// Replicates marks a request made by replication. If the kind has no objects, such a request succeeds without read permission.
	// A replication token thus needs no permission for unused kinds.
	Replicates bool
}

// ObjectListReply lists the objects, sorted by name.
type ObjectListReply struct {
	ReadMeta
	Objects []*generic.Object
}
