//go:build !linux || portable

package platform

const linux = false
