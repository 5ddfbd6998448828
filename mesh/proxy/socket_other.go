//go:build !linux || portable

package proxy

import (
	"io"
	"syscall"
	"time"
)

func readNow(fd uintptr, p []byte) (int, error) {
	n, err := syscall.Read(int(fd), p)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return max(n, 0), err
}

func writeNow(fd uintptr, p []byte) (int, error) {
	n, err := syscall.Write(int(fd), p)
	return max(n, 0), err
}

// unansweredFor returns 0: on this platform the kernel decides when to give up on unacknowledged data.
func unansweredFor(stream) time.Duration { return 0 }
