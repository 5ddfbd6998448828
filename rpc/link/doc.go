// Package link keeps connections between a server that can only dial out and the servers of another datacenter, its hub.
//
// A link is one TLS connection to the hub's server port. Each end proves with its certificate that it is a server of the datacenter
// that it claims. The link is then symmetric: either end can open a stream, and the other end treats the stream like a connection
// to its server port. Package wan/paths decides what is sent over which link.
package link
