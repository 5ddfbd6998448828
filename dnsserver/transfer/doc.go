// Package transfer serves zone transfers to secondaries. It supports AXFR (RFC 5936), IXFR (RFC 1995) from a journal of recent
// changes, NOTIFY (RFC 1996) and TSIG (RFC 8945).
//
// If Config permits transfers, a Server maintains a copy of the agent's domain. It builds the records for every name by the same
// rules as DNS answers, and updates them with each batch of catalog changes. Each transfer reads an immutable version of the zone.
//
// User-defined DNS zones need neither a copy nor a Config. Each dnszone.Zone is immutable, keeps its earlier versions, and has its
// own transfer permissions.
//
// The server is never a secondary itself: it accepts neither transfers nor NOTIFY.
package transfer
