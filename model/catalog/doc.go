// Package catalog defines the core service discovery types: nodes, services, checks, and
// instances, which combine all three.
//
// Values from the state or a view are shared between goroutines and must not be modified. The
// package does no I/O, keeps no state and never reads the clock.
//
// The JSON tags match the HTTP API. Tests compare them with the official client's types.
package catalog
