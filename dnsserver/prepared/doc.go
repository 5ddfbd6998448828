// Package prepared caches the results of prepared queries for DNS. It watches queries that are in
// use so that they can be answered from memory, and keeps the last known results to serve when
// no server is reachable.
//
// Queries are executed by a Fetch function, which Servers provides.
package prepared
