// Package limit protects a DNS server from abuse. It provides response rate limits, a bounded
// work queue, and DNS cookies (RFC 7873, RFC 9018), which prove that a client owns its source
// address.
//
// The package does not parse or send messages, and its memory is bounded. Cookies and rate
// limits neither allocate nor block; only Queue does.
package limit
