// Package tlsx turns the files and settings of a tls block into TLS configurations that
// can be replaced while connections are open. It also creates CAs and certificates.
//
// Each protocol (internal RPC, HTTPS, gRPC) has its own settings. New loads and validates
// them all. Reload does the same and applies the result to new handshakes; CloseRefused then
// closes the open connections that are no longer permitted.
//
// The package neither listens nor dials, and does not watch files: the caller decides when
// to Reload.
package tlsx
