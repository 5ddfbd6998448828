// Package fastpath answers DNS queries from pre-encoded bytes, without allocating.
//
// Parse accepts only the common form of query; anything else takes the slow path.
// An Answer is the part of a reply that follows the question. It is packed once by
// a DNS library and written many times, each time with its records reshuffled and
// truncated to the size that the client accepts. The addresses of a name with a
// traffic policy are drawn by package steer, as on the slow path. A Negative writes replies for
// nonexistent names. An UpstreamAnswer writes the cached answer of another server.
//
// A Table maps questions to answers. Readers take no lock, since entries are
// replaced atomically. Each entry is a single pointer-free block, which the garbage
// collector need not scan. An entry has a Dependency for each name that it is
// made from, with the name's counter in Versions and the state of its datacenter.
//
// The package does no I/O. It reproduces decisions that the slow path has already made, with one rule of its own: Negative.Split
// parses plain names of services and nodes, so that a name that was never asked for can get NXDOMAIN.
package fastpath
