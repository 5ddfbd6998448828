//go:build linux

package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	httpPort    = 8500
	httpsPort   = 8501
	steeredPort = 8510
	dnsPort     = 8600

	// usualBuffer is the default of net.core.rmem_max.
	usualBuffer = 212992
)

// An agent is a running process of the product.
type agent struct {
	name string
	ip   netip.Addr
	cmd  *exec.Cmd
}

func (a *agent) pid() int            { return a.cmd.Process.Pid }
func (a *agent) dns() netip.AddrPort { return netip.AddrPortFrom(a.ip, dnsPort) }

func (a *agent) url(scheme string, port int) string {
	return fmt.Sprintf("%s://%s:%d", scheme, a.ip, port)
}

func (a *agent) kill() {
	_ = a.cmd.Process.Kill() // The process may have ended.
	_ = a.cmd.Wait()
}

// cpu returns the time for which the agent has run, or 0 if it has ended.
func (a *agent) cpu() time.Duration {
	var t unix.Timespec
	clock := int32(^a.pid()<<3 | 2) // as clock_getcpuclockid(3) computes it
	if unix.ClockGettime(clock, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// resetPeak lowers the peak of the agent's resident memory to its present size.
func (a *agent) resetPeak() error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", a.pid()), []byte("5"), 0)
}

// peakMiB returns the peak of the agent's resident memory.
func (a *agent) peakMiB() (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.pid()))
	if err != nil {
		return 0, err
	}
	_, rest, found := strings.Cut(string(status), "VmHWM:")
	if !found {
		return 0, fmt.Errorf("%s at %s has ended; -profiles keeps its log", a.name, a.ip)
	}
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	return kib / 1024, err
}

// limitBuffers gives the agent's UDP sockets the receive buffers that they would have on a machine with default settings.
// net.core.rmem_max cannot be lowered for one network namespace, so this function borrows the sockets from the process.
func (a *agent) limitBuffers() error {
	process, err := unix.PidfdOpen(a.pid(), 0)
	if err != nil {
		return err
	}
	defer unix.Close(process)
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", a.pid()))
	if err != nil {
		return err
	}
	limited := 0
	for _, file := range files {
		number, _ := strconv.Atoi(file.Name()) // The folder contains only numbers.
		fd, err := unix.PidfdGetfd(process, number, 0)
		if errors.Is(err, unix.EBADF) {
			continue // The agent has closed it.
		}
		if err != nil {
			return fmt.Errorf("could not borrow a socket of %s: %w", a.name, err)
		}
		protocol, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
		if err == nil && protocol == unix.IPPROTO_UDP && unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, usualBuffer) == nil {
			limited++
		}
		unix.Close(fd)
	}
	if limited == 0 {
		return fmt.Errorf("found no UDP socket of %s to limit", a.name)
	}
	return nil
}
