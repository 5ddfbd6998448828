// Package server implements the server side of package rpc's operations. It authorizes requests, reads the replicated state or
// proposes changes to it, and holds blocking queries until their results change.
//
// Server implements rpc.Caller for an agent in server mode. It does no network I/O itself. This package has the handlers for the
// catalog, the KV store and the cluster. The remaining handlers come from its subpackages, which all build on package backend.
package server
