// Package mesh tests and measures the built-in proxy with real agents, other users and other
// programs. scripts/interop-mesh.sh runs it in namespaces.
package mesh
