// Package shape limits input before it is decoded.
//
// A decoder needs hundreds of bytes for an item that takes three bytes to write, so a limit on the
// size of a request does not limit its cost. The functions of this package count items and nesting
// first. Their errors are of kind fault.Invalid. They are for requests only: stored data must load
// whatever its shape. docs/api.md states the limits.
package shape
