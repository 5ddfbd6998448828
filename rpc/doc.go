// Package rpc defines the name, request type and reply type of every operation between agents,
// with one file for each kind of object.
//
// A component holds a Caller and calls Call(ctx, caller, CatalogRegister, in). On a server the
// Caller is the server itself; on a client agent it is the router. Replies may share memory with
// the state store and must not be modified.
package rpc
