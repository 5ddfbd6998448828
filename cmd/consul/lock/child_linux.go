//go:build !portable

package lock

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// childAttributes makes the kernel kill the child when the thread that started it ends.
func childAttributes(ownGroup bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: ownGroup, Pdeathsig: syscall.SIGKILL}
}

// stopSelf suspends this process and returns once it is resumed. It signals the calling thread,
// because a signal to the process might be handled later by another thread while the caller keeps
// running. The caller must be locked to its OS thread.
func stopSelf() { _ = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGSTOP) }
