package keys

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
	"golang.org/x/sys/unix"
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

// runProgram runs the program until it ends, the lock is lost or ctx ends, and returns
// the exit code. After a suspension it calls held to check whether the lock still exists.
func (l *locker) runProgram(ctx context.Context, lost <-chan struct{}, args []string, held func() bool) int {
	suspend := make(chan os.Signal, 1)
	signal.Notify(suspend, syscall.SIGTSTP)
	defer signal.Stop(suspend)
	watch, stop := l.guard()
	defer stop()
	runtime.LockOSThread() // Pdeathsig kills the program when the thread that started it ends
	defer runtime.UnlockOSThread()
	args = commandLine(args, l.shell)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), lockHeld)
	cmd.Stdout, cmd.Stderr = l.Out, l.Err
	// Its own process group, so that the children of a shell end with it. But only the
	// foreground group can read from a terminal.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !l.stdin, Pdeathsig: syscall.SIGKILL}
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
	watch(program)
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
			_ = syscall.Kill(program, syscall.SIGSTOP) // fails if it has just ended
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

// stopSelf suspends this process and returns when it is continued. It signals its own
// thread, which must be locked: another thread could handle the signal later, while this
// one continues.
func stopSelf() { _ = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGSTOP) }

// end stops the program with SIGTERM, and with SIGKILL if it does not end.
func (l *locker) end(target int, ended <-chan error) {
	_ = syscall.Kill(target, syscall.SIGTERM) // fails if it has just ended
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

// guardScript reads a process or group ID from its first line, and kills it when its
// input ends.
const guardScript = `trap '' HUP INT QUIT TERM TSTP; read -r target || exit; read -r end; kill -s KILL -- "$target"`

// guard starts a process that kills the program and its children if this command is
// killed. watch sets the process ID of the program or its group, and stop ends the guard.
func (l *locker) guard() (watch func(program int), stop func()) {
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
	_ = in.Close() // the guard has a copy
	watch = func(program int) {
		if err == nil {
			_, err = io.WriteString(alive, fmt.Sprintln(program))
		}
		if err != nil {
			fail(err)
		}
	}
	return watch, func() {
		if cmd.Process != nil {
			_ = cmd.Process.Kill() // before its input ends
			_ = cmd.Wait()         // the error is that it was killed
		}
		_ = alive.Close()
	}
}
