//go:build !portable

package platform

const linux = true
