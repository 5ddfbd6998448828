//go:build linux

package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

const (
	// marker is the environment variable that records which rig started a process. The next rig
	// uses it to find processes left behind by a dead one.
	marker = "FAULT_RIG_DIR"
	// maxTail is how many bytes of a process's output are shown when a test fails.
	maxTail = 8 << 10
)

// Process is a command running on a host, together with its child processes.
type Process struct {
	host *Host
	cmd  *exec.Cmd
	args []string // original arguments, before withNames wrapped them
	log  string
	done chan struct{}
	err  error // result of cmd.Wait; valid once done is closed

	mu     sync.Mutex
	reaped bool // if set, the PID may have been reused
}

// Start starts a command on the host, where it runs until it exits or the rig is closed. Output
// goes to the file named by Process.Log. The command sees all hosts in /etc/hosts and resolves
// other names through the host's 127.0.0.1:53.
func (h *Host) Start(args ...string) (*Process, error) {
	return h.StartCmd(exec.Command(args[0], args[1:]...))
}

// StartCmd is like Start but lets the caller set the working directory and environment.
func (h *Host) StartCmd(cmd *exec.Cmd) (*Process, error) {
	if cmd.Err != nil {
		return nil, fmt.Errorf("rig: start on %s: %w", h.name, cmd.Err)
	}
	if filepath.IsAbs(cmd.Path) {
		if _, err := os.Stat(cmd.Path); err != nil {
			return nil, fmt.Errorf("rig: start on %s: %w", h.name, err)
		}
	}
	h.mu.Lock()
	h.started++
	log := filepath.Join(h.rig.dir, fmt.Sprintf("%s-%d-%s.log", h.name, h.started, filepath.Base(cmd.Path)))
	h.mu.Unlock()
	f, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	h.rig.adopt(cmd)
	args := cmd.Args
	if err := h.rig.withNames(cmd); err != nil {
		return nil, err
	}
	if err := h.Do(cmd.Start); err != nil {
		return nil, fmt.Errorf("rig: start on %s: %w", h.name, err)
	}
	p := &Process{host: h, cmd: cmd, args: args, log: log, done: make(chan struct{})}
	h.mu.Lock()
	h.processes = append(h.processes, p)
	h.mu.Unlock()
	h.rig.tasks.Go(p.await)
	return p, nil
}

// await waits for the process to exit, then kills the rest of its process group. It reaps the
// process last, so that the PID, which is also the group ID, cannot be reused in between.
func (p *Process) await() {
	for errors.Is(unix.Waitid(unix.P_PID, p.Pid(), nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.signalGroup(unix.SIGKILL); err != nil {
		p.host.rig.log.Warn("kill what a process left", zap.Stringer("process", p), zap.Error(err))
	}
	p.err = p.cmd.Wait()
	p.reaped = true
	close(p.done)
}

func (p *Process) signalGroup(s syscall.Signal) error {
	if err := unix.Kill(-p.Pid(), s); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("rig: %v to %s: %w", s, p, err)
	}
	return nil
}

// adopt configures cmd to run in its own process group and to be killed when this process dies.
func (r *Rig) adopt(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Env = append(cmd.Environ(), marker+"="+r.dir)
}

// withNames wraps cmd in a mount namespace where /etc/hosts lists the rig's hosts and the host
// itself is the only DNS server. The wrappers exec the command, so the PID does not change.
func (r *Rig) withNames(cmd *exec.Cmd) error {
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	args := []string{
		unshare, "--mount", "--propagation", "slave", "--",
		"sh", "-c", `mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf && exec "$@"`, r.dir, cmd.Path,
	}
	cmd.Path, cmd.Args = unshare, append(args, cmd.Args[1:]...)
	return nil
}

// SlowSync wraps a command line so that every fsync and fdatasync is delayed, as on a slow disk.
func SlowSync(delay time.Duration, args ...string) []string {
	return inject(fmt.Sprintf("delay_enter=%d", delay.Microseconds()), args)
}

// SlowSync delays every fsync and fdatasync of a running process, until the returned tracer is killed. Tracing also adds
// some microseconds to each other system call.
func (p *Process) SlowSync(delay time.Duration) (tracer *Process, err error) {
	return p.host.Start("strace", "-f", "-qq", "-p", strconv.Itoa(p.Pid()),
		"-e", "trace=fsync,fdatasync", "-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds()))
}

// FailSync returns a command whose nth fsync or fdatasync fails with EIO.
func FailSync(nth int, args ...string) []string {
	return inject(fmt.Sprintf("error=EIO:when=%d", nth), args)
}

// inject wraps a command line in strace. -D keeps the command as our child; --seccomp-bpf
// lets untraced system calls run at full speed.
func inject(what string, args []string) []string {
	return append([]string{
		"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", "/dev/null",
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:" + what,
	}, args...)
}

// String returns the command line and PID.
func (p *Process) String() string {
	return fmt.Sprintf("%s (pid %d)", strings.Join(p.args, " "), p.Pid())
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends s to the whole process group. It does nothing if the process has exited.
func (p *Process) Signal(s syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reaped {
		return nil
	}
	return p.signalGroup(s)
}

// Kill sends SIGKILL and waits for the process to exit. A process blocked on a frozen disk does
// not exit until the disk thaws.
func (p *Process) Kill() error {
	if err := p.Signal(unix.SIGKILL); err != nil {
		return err
	}
	<-p.done
	return nil
}

// Stop pauses the process (SIGSTOP).
func (p *Process) Stop() error { return p.Signal(unix.SIGSTOP) }

// Cont resumes a stopped process (SIGCONT).
func (p *Process) Cont() error { return p.Signal(unix.SIGCONT) }

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Alive reports whether the process has not yet exited. A stopped process counts as alive.
func (p *Process) Alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Wait waits for the process to exit and returns nil or an *exec.ExitError. If ctx is done
// first, it returns the context's cause.
func (p *Process) Wait(ctx context.Context) error {
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// RSS returns the process's resident set size in bytes.
func (p *Process) RSS() (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kb, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("rig: no VmRSS for %s: it has ended", p)
}

// FDs returns the number of open files and sockets.
func (p *Process) FDs() (int, error) {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.Pid()))
	return len(entries), err
}

// Log returns the path of the file that captures the process's output.
func (p *Process) Log() string { return p.log }

// Tail returns the last lines of the output, at most max bytes.
func (p *Process) Tail(max int) []byte {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return []byte(err.Error())
	}
	if len(text) <= max {
		return text
	}
	text = text[len(text)-max:]
	return text[bytes.IndexByte(text, '\n')+1:]
}
