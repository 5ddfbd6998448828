// Package connect implements the HTTP endpoints for the service mesh's CA and certificates.
package connect
