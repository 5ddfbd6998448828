//go:build interop

package machines

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"consul.internal/internal/sleep"
)

var (
	bootScript = flag.String("boot", "", "path of scripts/boot.sh")
	entrances  = flag.String("entrances", "", "directory for the scripts that enter the machines of TestByHand")
)

const (
	// patience bounds a wait. Only a failing test waits that long.
	patience     = 45 * time.Second
	pollInterval = 250 * time.Millisecond
	// commandLimit is longer than the time for which "consul enroll" waits for its agent.
	commandLimit = 3 * time.Minute
	// rebootStatus is the exit status of boot.sh after a reboot, which the kernel reports as SIGHUP.
	rebootStatus = 128 + int(syscall.SIGHUP)

	environment = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8"
)

// machine is one throw-away machine. Each boot gets a new network namespace, so that no link or address survives a reboot.
type machine struct {
	t      *testing.T
	name   string
	number int      // the last byte of the hardware address
	router *machine // has the other end of eth0; nil on the router itself
	disk   string

	mu    sync.Mutex
	pid   string // of process 1, as the test sees it
	boots int    // counts the starts of systemd
}

// powerOn runs the script setUp on the new machine, and then boots it. The machine boots again whenever it reboots.
func (m *machine) powerOn(setUp string) {
	m.t.Helper()
	m.disk = m.t.TempDir()
	ctx, powerOff := context.WithCancel(context.Background())
	var running sync.WaitGroup
	m.t.Cleanup(func() {
		if m.t.Failed() {
			m.logState()
		}
		powerOff()
		running.Wait()
	})
	running.Go(func() {
		err := m.boot(ctx, setUp)
		for exitStatus(err) == rebootStatus {
			err = m.boot(ctx, "")
		}
		if ctx.Err() == nil {
			m.t.Errorf("the machine %s has stopped: %v", m.name, err)
		}
	})
	m.awaitBoot(1)
}

// boot returns when the machine has stopped.
func (m *machine) boot(ctx context.Context, setUp string) error {
	var complaints strings.Builder
	cmd := exec.CommandContext(ctx, *bootScript, m.disk, "--unit=multi-user.target")
	cmd.Stderr = &complaints
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	proceed, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	pid, err := bufio.NewReader(out).ReadString('\n')
	if err == nil {
		err = m.prepare(strings.TrimSpace(pid), setUp)
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", errors.Join(err, cmd.Cancel(), cmd.Wait()), &complaints)
	}
	return errors.Join(proceed.Close(), cmd.Wait())
}

// prepare connects the machine to the router and runs setUp, while process 1 waits.
func (m *machine) prepare(pid, setUp string) error {
	m.mu.Lock()
	m.pid = pid
	m.mu.Unlock()
	if m.router != nil {
		routerPID, _ := m.router.state()
		plug := fmt.Sprintf(`ip link delete %[1]s 2>/dev/null || true
			ip link add %[1]s up master lan type veth peer name eth0 address %s netns %s`, m.name, m.hardwareAddress(), pid)
		if _, err := output(m.name, plug, "nsenter", "--target", routerPID, "--net", "bash", "-ec", plug); err != nil {
			return err
		}
	}
	if _, err := m.try(setUp); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.boots++
	return m.writeEntrance(pid)
}

func (m *machine) hardwareAddress() string { return fmt.Sprintf("02:00:00:00:00:%02x", m.number) }

func (m *machine) state() (pid string, boots int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pid, m.boots
}

// awaitBoot waits until the boot with this number has started all units, and the network is configured.
func (m *machine) awaitBoot(number int) {
	m.t.Helper()
	m.await("the boot", func() error {
		if _, boots := m.state(); boots < number {
			return errors.New("systemd has not started")
		}
		_, err := m.try(`state=$(systemctl is-system-running --wait) || [ "$state" = degraded ]`)
		return err
	})
}

func (m *machine) reboot() {
	m.t.Helper()
	_, boots := m.state()
	_, _ = m.try("systemctl reboot") // the reboot may kill the command
	m.awaitBoot(boots + 1)
}

// try runs a script as root on the machine, and returns its standard output.
func (m *machine) try(script string) (string, error) {
	pid, _ := m.state()
	args := append([]string{"nsenter", "--target", pid, "--all", "env", "-i"}, strings.Fields(environment)...)
	return output(m.name, script, append(args, "bash", "-ec", script)...)
}

// run is try for a script that must succeed.
func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// insist repeats a script until it succeeds.
func (m *machine) insist(script string) (out string) {
	m.t.Helper()
	m.await("a command", func() (err error) {
		out, err = m.try(script)
		return err
	})
	return out
}

// await is harness.Eventually with longer pauses, because each attempt starts processes.
func (m *machine) await(what string, try func() error) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	for err := try(); err != nil; err = try() {
		if !sleep.For(ctx, pollInterval) {
			m.t.Fatalf("%s: waited %v in vain for %s: %v", m.name, patience, what, err)
		}
	}
}

func (m *machine) logState() {
	out, _ := m.try(`set +e; exec 2>&1; ip -br address; grep -v '^#' /etc/resolv.conf; systemctl --failed --no-legend
		systemctl is-active -q systemd-resolved && timeout 5 resolvectl status
		journalctl -q --no-hostname -o short-precise -p warning -n 10 | cut -c -250
		journalctl -q --no-hostname -o short-precise -u 'consul*' -n 20 | cut -c -250`)
	m.t.Logf("the state of %s:\n%s", m.name, out)
}

// writeEntrance writes a script that runs a command on the machine, or else a shell.
func (m *machine) writeEntrance(pid string) error {
	if *entrances == "" {
		return nil
	}
	script := fmt.Sprintf(`#!/bin/sh
[ $# -gt 0 ] || set -- bash
exec nsenter --target %s --all env -i -C /root %s TERM="$TERM" "$@"
`, pid, environment)
	return os.WriteFile(filepath.Join(*entrances, m.name), []byte(script), 0o755)
}

// output runs a command that carries script to a machine. The error has all that the command has printed.
func output(machine, script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	var complaints strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr, cmd.WaitDelay = &complaints, time.Second
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s# %.200s: %w\n%s%s", machine, script, err, out, &complaints)
	}
	return strings.TrimSpace(string(out)), err
}

// exitStatus returns 0 for nil, and -1 for an error that is not a command's exit.
func exitStatus(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		return -1
	}
	return 0
}

// file returns the script that writes a file.
func file(path string, lines ...string) string {
	return fmt.Sprintf("install -D -m 0644 /dev/stdin %s <<'END'\n%s\nEND\n", path, strings.Join(lines, "\n"))
}
