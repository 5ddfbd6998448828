// Package updates tests DNS updates with real clients, and compares their effect with BIND's. It also copies secondary zones
// from BIND and Knot while they take updates. The tests have the build tag interop;
// make interop-updates runs them in a network namespace.
package updates
