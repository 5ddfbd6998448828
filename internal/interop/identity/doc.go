// Package identity has other programs judge the mesh's certificates: OpenSSL, go-spiffe, HAProxy
// and Traefik. scripts/interop-identity.sh runs its tests in a network namespace.
package identity
