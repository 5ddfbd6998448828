// Package containers tests the source of containers, the image and compose.yaml with a real Podman, and the source
// also with a real Docker. Run it with "make interop-containers".
//
// There is nothing to import here.
package containers
