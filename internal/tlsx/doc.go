// Package tlsx turns the files and settings of a tls block into TLS configurations that
// can be replaced while connections are open, and creates certificates for them.
//
// Each protocol (calls between agents, HTTPS, gRPC) has settings of its own. New loads
// and checks them all. Reload does so too, and then uses them for new handshakes;
// CloseRefused closes the open connections that they do not permit.
//
// The package neither listens nor dials, and does not watch files: its owner calls
// Reload.
package tlsx
