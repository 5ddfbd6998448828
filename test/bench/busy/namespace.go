//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
)

// errReported means that the process inside the namespaces has failed, and has printed why.
var errReported = errors.New("the benchmark has failed")

// runInNamespaces starts this program again, with a network and process IDs of its own. The agents therefore reach no other
// program, and the kernel ends them with the benchmark.
func runInNamespaces() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "bench-busy")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	defer removeCgroups(dir)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	args := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc", self, "-work-dir", dir}
	cmd := exec.CommandContext(ctx, "unshare", append(args, os.Args[1:]...)...)
	cmd.Env = append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // The kernel sends Pdeathsig when the starting thread ends.
	if err := cmd.Start(); err != nil {
		return err
	}
	if cmd.Wait() != nil {
		return errReported
	}
	return nil
}
