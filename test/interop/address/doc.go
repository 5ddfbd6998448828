// Package address shares one address between two agents, with the packaged files for BIRD and keepalived. It contains only tests,
// which have the build tag interop; make interop-address runs them in network namespaces.
package address
