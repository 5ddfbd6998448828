// Package version reports the binary's version, which is set at link time (see the Makefile).
package version
