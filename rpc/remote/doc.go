// Package remote carries package rpc's calls and streams between agents over gRPC (HTTP/2), with
// messages encoded in CBOR (RFC 8949).
//
// A Server passes incoming calls to a Handler. A Conn is a client for a single server. Errors keep
// their kind (see internal/fault) and text. Server selection and retries are left to package
// federation, and TLS is left to the listener and the dialer.
package remote
