// Package enroll lets a client agent ask for its certificate before it has one (auto_encrypt).
// A connection carries one request, for the roots or for an agent's certificate, and its reply.
// Each has its length in four bytes, then CBOR.
package enroll
