// Package dnsserver answers DNS queries for the names in the catalog.
//
// Server reads and checks messages, package authdns builds the records, and an authdns.Source provides the catalog. Answers come
// from memory. A query that needs data from another machine fails with SERVFAIL when Limits.QueryTimeout or Limits.RemoteTimeout
// has passed.
//
// Names outside the zone are refused, or forwarded by package recurse if recursors are configured and the client is allowed to use
// them.
//
// The files are grouped by prefix:
//
//   - listen: UDP, TCP and TLS
//   - respond: the slow path, which builds each answer; Server.handle passes a request through its stages
//   - fast: the fast path, which caches answers in wire format
//   - forward: names and CNAME targets that upstream DNS servers answer
//   - zone: updates, NOTIFY and transfers
//   - observe: metrics and the query log
//   - explain: reports on how an answer was built
package dnsserver
