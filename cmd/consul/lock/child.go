package lock

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/client/watch"
)

// alive reports whether a session still exists. If no server answers, it returns false.
func (l *locker) alive(client *api.Client, session string) bool {
	for range max(l.retries, 1) {
		entry, _, err := client.Session().Renew(session, l.Write())
		if err == nil {
			return entry != nil
		}
		time.Sleep(lockRetryTime)
	}
	return false
}

// runProgram runs the child until it exits, the lock is lost or ctx is done, and returns the
// command's exit code. On resuming from SIGTSTP, it calls held to confirm that it still has the lock.
func (l *locker) runProgram(ctx context.Context, lost <-chan struct{}, args []string, held func() bool) int {
	suspend := make(chan os.Signal, 1)
	signal.Notify(suspend, syscall.SIGTSTP)
	defer signal.Stop(suspend)
	protect, stop := l.guard()
	defer stop()
	runtime.LockOSThread() // Pdeathsig kills the program when the thread that started it ends
	defer runtime.UnlockOSThread()
	args = watch.CommandLine(args, l.shell)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), lockHeld)
	cmd.Stdout, cmd.Stderr = l.Out, l.Err
	// Give the child its own process group, so that signals also reach a shell's children. Skip this
	// with -pass-stdin, because only the foreground group can read from a terminal.
	cmd.SysProcAttr = childAttributes(!l.stdin)
	if l.stdin {
		cmd.Stdin = l.In
	}
	if err := cmd.Start(); err != nil {
		l.Fail("Error starting the program under the lock: %s", err)
		return childFailed
	}
	program := cmd.Process.Pid
	if !l.stdin {
		program = -program
	}
	protect(program)
	ended := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { ended <- cmd.Wait() })
	for {
		select {
		case err := <-ended:
			if err != nil {
				l.verbosef("The program failed: %s", err)
				if l.code {
					return childFailed
				}
			}
			return 0
		case <-suspend:
			_ = syscall.Kill(program, syscall.SIGSTOP) // fails if the child has just exited
			stopSelf()
			if held() {
				_ = syscall.Kill(program, syscall.SIGCONT)
				continue
			}
		case <-lost:
		case <-ctx.Done():
			l.verbosef("Interrupted, ending the program")
			l.end(program, ended)
			return 0
		}
		l.Fail("The lock is lost, ending the program: the lock's session or key was removed, or the servers cannot be reached")
		l.end(program, ended)
		return 1
	}
}

// end sends the child SIGTERM, then SIGKILL if it has not exited within childGrace.
func (l *locker) end(target int, ended <-chan error) {
	_ = syscall.Kill(target, syscall.SIGTERM) // fails if the child has just exited
	_ = syscall.Kill(target, syscall.SIGCONT) // a suspended process does not handle SIGTERM
	t := time.NewTimer(childGrace)
	defer t.Stop()
	select {
	case <-ended:
	case <-t.C:
		l.verbosef("The program did not end after SIGTERM, killing it")
		_ = syscall.Kill(target, syscall.SIGKILL)
		<-ended
	}
}

// guardScript reads a process or process group ID from stdin, and kills that target when stdin
// is closed.
const guardScript = `trap '' HUP INT QUIT TERM TSTP; read -r target || exit; read -r end; kill -s KILL -- "$target"`

// guard starts a watchdog process that kills the child and its descendants if this command is
// killed. protect tells the watchdog which process or group to kill; stop terminates the watchdog.
func (l *locker) guard() (protect func(program int), stop func()) {
	fail := func(err error) {
		l.Fail("Warning: if this command is killed, the program will continue to run without the lock: %s", err)
	}
	in, alive, err := os.Pipe()
	if err != nil {
		fail(err)
		return func(int) {}, func() {}
	}
	cmd := exec.Command("/bin/sh", "-c", guardScript)
	cmd.Stdin = in
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	err = cmd.Start()
	_ = in.Close() // the watchdog has its own copy of the descriptor
	protect = func(program int) {
		if err == nil {
			_, err = io.WriteString(alive, fmt.Sprintln(program))
		}
		if err != nil {
			fail(err)
		}
	}
	return protect, func() {
		if cmd.Process != nil {
			_ = cmd.Process.Kill() // kill the watchdog first: closing the pipe would trigger it
			_ = cmd.Wait()         // the error only says that the watchdog was killed
		}
		_ = alive.Close()
	}
}
