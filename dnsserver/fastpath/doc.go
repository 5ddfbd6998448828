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
//
// These queries use the slow path, which takes several times as long:
//
//   - the first one for a name, except over UDP for the plain name of a node or small service that is in memory
//   - the first one after a large answer has changed, and over UDP also after an answer from a remote datacenter has changed
//   - one query a second among those that need the list of datacenters
//   - queries with EDNS options other than a cookie and a client subnet
//   - SVCB, HTTPS and DNS-SD answers to queries with upper case letters
//   - aliases, prepared queries, SERVFAIL, and outside names that are not cached, are stale, are reverse names or have a CNAME chain from
//     several sources
//   - several instances with `sort = "near"`
//   - SRV answers of names without a traffic policy whose instances share both address and port
//   - SRV answers with a target that is outside the zone or is the name of a service
//   - services with `dns-answer-limit`, except for the addresses of a name with a traffic policy
//   - addresses of `all` that `a_record_limit` cuts in one of the datacenters
package fastpath
