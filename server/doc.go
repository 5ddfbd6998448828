// Package server implements the server side of package rpc's operations. It authorizes requests,
// reads the replicated state or proposes changes to it, and holds blocking queries until their
// results change.
//
// Server implements rpc.Caller for an agent in server mode. It does no network I/O itself.
package server
