package connlimit

import (
	"math"
	"syscall"
)

// FileShare returns a connection limit for a listener: the process's file descriptor limit
// divided by parts, capped at the second argument. The remaining descriptors are left for files.
func FileShare(parts, most int) int { return max(min(OpenFiles()/parts, most), 1) }

// OpenFiles returns the process's file descriptor limit, or a huge number if it is not known.
func OpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(uint64(limit.Cur), math.MaxInt32))
}
