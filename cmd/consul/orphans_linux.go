//go:build !portable

package main

import (
	"os"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
)

// processOne is true if the program runs as PID 1, as in a container.
var processOne = keepMainThread()

// keepMainThread reports whether this is PID 1 and, if so, locks the main goroutine to the main
// thread. It must be called during package initialization.
func keepMainThread() bool {
	if os.Getpid() != 1 {
		return false
	}
	runtime.LockOSThread()
	return true
}

// reapOrphans runs f and returns its result. As PID 1, it meanwhile reaps orphaned processes, such as those left by check scripts,
// so that they do not remain zombies.
//
// It reaps only the children of the main thread, to which the kernel reparents orphans. f runs on other threads, so os/exec can
// still collect the exit statuses of f's own children.
func reapOrphans(f func() int) (code int) {
	if !processOne {
		return f()
	}
	died := make(chan os.Signal, 1)
	signal.Notify(died, syscall.SIGCHLD)
	defer signal.Stop(died)
	ended := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer close(ended)
		code = f()
	})
	for {
		for pid := 1; pid > 0; {
			pid, _ = syscall.Wait4(-1, nil, syscall.WNOHANG|syscall.WNOTHREAD, nil) // an error means that no process is left
		}
		select {
		case <-died:
		case <-ended:
			return code
		}
	}
}
