package connlimit

import "syscall"

// FileShare returns a connection limit for a listener: the process's file descriptor limit
// divided by parts, capped at the second argument. The remaining descriptors are left for files.
func FileShare(parts, most int) int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || uint64(limit.Cur) > uint64(most)*uint64(parts) {
		return most
	}
	return max(int(limit.Cur)/parts, 1)
}
