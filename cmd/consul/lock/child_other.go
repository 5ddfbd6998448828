//go:build !linux || portable

package lock

import (
	"os"
	"os/signal"
	"syscall"
)

// childAttributes leaves it to the watchdog to kill the child with this command; see guard.
func childAttributes(ownGroup bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: ownGroup}
}

// stopSelf suspends this process and returns once it is resumed. It waits for SIGCONT, because the calling
// thread may keep running for a moment after it has sent SIGSTOP.
func stopSelf() {
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	defer signal.Stop(resumed)
	if syscall.Kill(os.Getpid(), syscall.SIGSTOP) == nil {
		<-resumed
	}
}
