// Package dnsserver answers DNS queries for the names in the catalog.
//
// Server reads and checks messages, package authdns builds the records, and a authdns.Source provides
// the catalog. Answers come from memory. A query that needs data from another machine fails
// with SERVFAIL when Limits.QueryTimeout or Limits.RemoteTimeout has passed.
//
// Names outside the zone are refused, or forwarded by package recurse if recursors are
// configured and the client is allowed to use them.
//
// The files are grouped by prefix:
//
//   - listen: UDP, TCP and TLS
//   - respond: the slow path, which defines the answers
//   - fast: the fast path, which packs and repeats them
//   - forward: names and aliases that other servers answer
//   - zone: updates, NOTIFY and transfers
//   - observe: metrics and the query log
//   - explain: how an answer comes about
package dnsserver
