// Package connect has the HTTP endpoints for the mesh's certificates.
package connect
