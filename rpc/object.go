package rpc

import "consul.internal/model/generic"

// ObjectList lists the objects of one of generic.Kinds. A server that does not know the kind returns fault.NotFound.
var ObjectList = Method[ObjectListRequest, ObjectListReply]{Name: "Object.List", Idempotent: true}

// ObjectListRequest asks for all objects of a kind.
type ObjectListRequest struct {
	ReadOptions
	Kind string
}

// ObjectListReply lists the objects, sorted by name.
type ObjectListReply struct {
	ReadMeta
	Objects []*generic.Object
}
