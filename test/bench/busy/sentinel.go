//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// sentinelPeriod is how often a sentinel wakes. More wake-ups would give the scheduler further chances to run a waiting agent.
const sentinelPeriod = 20 * time.Millisecond

// A span is a stretch of time.
type span struct{ From, To time.Time }

// outlasts reports whether the span is longer than limit, even without the part that any one of the pauses covers.
func (s span) outlasts(limit time.Duration, pauses []span) bool {
	length, covered := s.To.Sub(s.From), time.Duration(0)
	for _, p := range pauses {
		covered = max(covered, min(p.To.Sub(s.From), length)-max(p.From.Sub(s.From), 0))
	}
	return length-covered > limit
}

// A sentinel is a process with real-time priority on one core. No load can delay it, so it wakes late only if the core itself
// has paused, as it does when the host of a virtual machine takes it away. It prints those pauses until its input ends.
type sentinel struct {
	cmd *exec.Cmd
	in  io.Closer
	out *json.Decoder
}

// startSentinels starts a sentinel on each core. It starts none if real-time priority is refused, and no answer is then excused.
func startSentinels() (all []sentinel, err error) {
	if exec.Command("chrt", "--fifo", "1", "true").Run() != nil {
		return nil, nil
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var cores unix.CPUSet
	if err := unix.SchedGetaffinity(0, &cores); err != nil {
		return nil, err
	}
	for core := 0; len(all) < cores.Count(); core++ {
		if !cores.IsSet(core) {
			continue
		}
		s := sentinel{cmd: exec.Command("taskset", "-c", strconv.Itoa(core), "chrt", "--fifo", "1", self, "-sentinel")}
		if s.in, s.out, err = startPiped(s.cmd); err != nil {
			return nil, err
		}
		if err := s.out.Decode(new(bool)); err != nil {
			return nil, fmt.Errorf("the sentinel of core %d did not start: %w", core, err)
		}
		all = append(all, s)
	}
	return all, nil
}

// collectPauses ends the sentinels, and returns the pauses that they have seen.
func collectPauses(all []sentinel) (pauses []span, err error) {
	for _, s := range all {
		s.in.Close()
		var seen []span
		if err := s.out.Decode(&seen); err != nil {
			return nil, fmt.Errorf("a sentinel gave no result: %w", err)
		}
		if err := s.cmd.Wait(); err != nil {
			return nil, err
		}
		pauses = append(pauses, seen...)
	}
	return pauses, nil
}

// runSentinel is the main function of a sentinel's process. A pause counts from the missed wake-up, so it is never overstated.
func runSentinel(in *os.File, out io.Writer) error {
	output := json.NewEncoder(out)
	if err := output.Encode(true); err != nil {
		return err
	}
	var pauses []span
	input := []unix.PollFd{{Fd: int32(in.Fd()), Events: unix.POLLIN}}
	for input[0].Revents == 0 {
		due := time.Now().Add(sentinelPeriod)
		_, _ = unix.Poll(input, int(sentinelPeriod.Milliseconds())) // A signal only shortens the wait.
		if woken := time.Now(); woken.Sub(due) > sentinelPeriod {
			pauses = append(pauses, span{due, woken})
		}
	}
	return output.Encode(pauses)
}
