// Package dns implements the HTTP endpoints that serve DNS over HTTPS (RFC 8484), explain DNS
// answers, and list the most frequently queried names.
package dns
