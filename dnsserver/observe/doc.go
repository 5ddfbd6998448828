// Package observe gives operators insight into a DNS server's traffic. It provides statistics on
// the most frequent names, a dnstap stream of all messages, and a query log.
//
// It never blocks the server. If an output is too slow, exchanges are dropped and counted.
// Memory is bounded.
package observe
