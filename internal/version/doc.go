// Package version reports the version of the binary.
package version
