package checks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"syscall"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// scriptGrace limits how long output is read after a script exits, because its child processes may
// keep the pipe open.
const scriptGrace = time.Second

// execute runs a command and writes its output to out. If ctx is done first, it kills the whole
// process group.
func execute(ctx context.Context, out io.Writer, command string, args ...string) error {
	cmd := exec.CommandContext(ctx, command, args...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = scriptGrace
	err := cmd.Run()
	// The command succeeded, but a background child keeps the pipe open.
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return err
}

// exitStatus returns passing for exit code 0, warning for 1, and critical for others.
func exitStatus(code int) catalog.Status {
	switch code {
	case 0:
		return catalog.Passing
	case 1:
		return catalog.Warning
	default:
		return catalog.Critical
	}
}

// timedOut returns the output of a command that exceeded its timeout.
func timedOut(timeout time.Duration, out *tail) string {
	text := fmt.Sprintf("Timed out (%s) running check", timeout)
	if s := out.String(); s != "" {
		text += "\n\n" + s
	}
	return text
}

// scriptProbe runs a command and evaluates its exit code.
func scriptProbe(d *definition.Check, timeout time.Duration, maxSize int) probe {
	return func(ctx context.Context) (catalog.Status, string) {
		out := newTail(maxSize)
		err := execute(ctx, out, d.Args[0], d.Args[1:]...)
		if err != nil && ctx.Err() != nil {
			return catalog.Critical, timedOut(timeout, out)
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return exitStatus(exit.ExitCode()), out.String()
		}
		if err != nil {
			return catalog.Critical, err.Error()
		}
		return catalog.Passing, out.String()
	}
}
