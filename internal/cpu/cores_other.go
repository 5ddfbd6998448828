//go:build !linux || portable

package cpu

import "runtime"

// machineCores returns the cores that the process could use when it started.
func machineCores() int { return runtime.NumCPU() }
