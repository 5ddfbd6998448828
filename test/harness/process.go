package harness

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// logTail is the number of bytes of a log that a failed test prints.
const logTail = 8 << 10

// Process is a program that runs beside a test, with its output in a log file.
type Process struct {
	Cmd *exec.Cmd // set by Start

	logFile string
	printed bool // the log, since the last Start
}

// Serve starts cmd as a new Process.
func Serve(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p := new(Process)
	p.Start(t, cmd)
	return p
}

// Start runs cmd until the test ends. If the test fails, it prints the end of the log.
// A Process that has ended can start again, and then continues its log.
func (p *Process) Start(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	if p.logFile == "" {
		p.logFile = filepath.Join(t.TempDir(), "log")
	}
	log, err := os.OpenFile(p.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.Cmd, p.printed = cmd, false
	t.Cleanup(func() { p.Kill(t) })
}

// Stop sends a signal and waits for the process to end. Further calls do nothing.
func (p *Process) Stop(t testing.TB, signal os.Signal) {
	t.Helper()
	if p.Cmd.ProcessState != nil {
		return
	}
	if err := p.Cmd.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Error(err)
	}
	_ = p.Cmd.Wait() // callers find the exit code in Cmd.ProcessState
}

// Kill stops the process with SIGKILL. If the test has failed, it prints the end of the log once.
func (p *Process) Kill(t testing.TB) {
	t.Helper()
	p.Stop(t, os.Kill)
	if t.Failed() && !p.printed {
		p.printed = true
		text, err := os.ReadFile(p.logFile)
		t.Logf("log of %.40q: %v\n%s", p.Cmd.Args, err, text[max(0, len(text)-logTail):])
	}
}

// Output returns the log so far.
func (p *Process) Output(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(p.logFile)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
