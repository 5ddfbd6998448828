// Package shape limits the complexity of input before it is decoded.
//
// A decoder allocates hundreds of bytes for an item that takes three bytes of input, so limiting a request's size does not limit
// its cost. This package therefore counts items and nesting first. Its errors are of kind fault.Invalid.
//
// Use it for requests only: stored data must always load. docs/reference/api.md states the limits.
package shape
