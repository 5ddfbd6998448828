// Package authdns builds the records that answer a DNS query.
//
// An answer depends only on the query, the Options and the data from a Source. The package has
// no sockets, clock or state. Parse splits a name into its parts, Zone.Answer builds the
// records, and Fit shortens a message to the size that the client accepts. Package dnsserver
// adds message headers, EDNS and transport.
package authdns
