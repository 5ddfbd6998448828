// Package identity tests the mesh's certificates with other programs: OpenSSL, go-spiffe, HAProxy
// and Traefik. scripts/interop-identity.sh runs its tests in a network namespace.
package identity
