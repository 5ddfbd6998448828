//go:build linux

package sizes

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// An agent is a process that may use a given memory.
type agent struct {
	harness.Agent
	name, dc string
	memory   int64
	http     *http.Client

	peak     int64   // the most resident memory so far
	refusals float64 // the value of the counter that was last reported
	logRead  int     // the bytes of the log that were judged
}

// limitMemory gives the agent a new cgroup below the test's own. Where the machine allows none, it sets GOMEMLIMIT.
func (a *agent) limitMemory(t *testing.T) {
	own := string(harness.Good(os.ReadFile("/proc/self/cgroup"))(t))
	for _, kind := range []struct{ line, root, limit string }{
		{`(?m)^\d+:memory:(.*)$`, "/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
		{`(?m)^0::(.*)$`, "/sys/fs/cgroup", "memory.max"},
	} {
		path := regexp.MustCompile(kind.line).FindStringSubmatch(own)
		if path == nil {
			continue
		}
		dir := filepath.Join(kind.root, path[1], fmt.Sprintf("consul-sizes-%d-%s", os.Getpid(), a.name))
		if os.Mkdir(dir, 0o755) != nil {
			continue
		}
		t.Cleanup(func() { harness.Must(t, os.Remove(dir)) })
		limit := filepath.Join(dir, kind.limit)
		if _, err := os.Stat(limit); err == nil && os.WriteFile(limit, fmt.Append(nil, a.memory), 0) == nil {
			a.Prefix = []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, dir}
			return
		}
	}
	t.Logf("%s gets GOMEMLIMIT, because this machine allows no cgroup", a.name)
	a.Env = append(a.Env, fmt.Sprint("GOMEMLIMIT=", a.memory/10*8))
}

// start starts the agent, or starts it again after it has ended.
func (a *agent) start(t *testing.T) {
	if a.Cmd != nil {
		a.Stop(t, os.Kill)
	}
	a.refusals = 0
	a.Start(t, "-config-file=agent.hcl")
}

// stop judges the agent, whose figures end with its process, and stops it.
func (a *agent) stop(t *testing.T, signal os.Signal) {
	a.judgeMemory(t)
	a.Stop(t, signal)
}

func (a *agent) awaitWrites(t *testing.T) {
	t.Helper()
	await(t, "a write at "+a.name, func() error {
		if !a.running() {
			t.Fatalf("%s has ended; it may use %d MB", a.name, a.memory/mb)
		}
		return a.send(t.Context(), rootToken, request{"PUT", "/v1/kv/ready", ""}).want(200)
	})
}

// figure returns the number after a label in a file of /proc, or 0 if the process has ended.
func (a *agent) figure(file, label string) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", a.Cmd.Process.Pid, file))
	return int64(numberAfter(string(text), label+":"))
}

// numberAfter returns the number in the first line that starts with label, or 0.
func numberAfter(text, label string) float64 {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, label); ok {
			n, _ := strconv.ParseFloat(strings.Fields(rest + " 0")[0], 64)
			return n
		}
	}
	return 0
}

func (a *agent) running() bool { return a.Cmd.ProcessState == nil && a.figure("status", "VmHWM") > 0 }

// judgeMemory fails the test if the agent has exceeded its memory, or has ended by itself.
func (a *agent) judgeMemory(t *testing.T) {
	t.Helper()
	if a.Cmd.ProcessState != nil {
		return
	}
	peak := a.figure("status", "VmHWM") << 10
	switch {
	case peak == 0:
		a.Stop(t, os.Kill)
		t.Errorf("%s has ended (%v); it may use %d MB", a.name, a.Cmd.ProcessState, a.memory/mb)
	case peak > max(a.peak, a.memory):
		t.Errorf("%s had %d MB resident, want at most %d", a.name, peak/mb, a.memory/mb)
	}
	a.peak = max(a.peak, peak)
}

// metric returns the sum of a Prometheus metric over its labels.
func (a *agent) metric(ctx context.Context, name string) (sum float64, err error) {
	text, err := (&harness.Agent{Addr: a.Addr, Token: rootToken}).Call(ctx, "GET", "/v1/agent/metrics?format=prometheus", "")
	for _, m := range regexp.MustCompile(`(?m)^`+name+`(?:\{.*\})? (\S+)$`).FindAllStringSubmatch(text, -1) {
		n, _ := strconv.ParseFloat(m[1], 64)
		sum += n
	}
	return sum, err
}

// refusedForSize is a part of the error for a call between agents that exceeds a limit.
const refusedForSize = "too large for a call between agents"

// judgeRefusals fails the test if a call between agents was refused for its size. No answer shows that if the caller swallows the
// error. The log covers releases without the counter.
func (a *agent) judgeRefusals(t *testing.T) {
	t.Helper()
	if a.running() {
		n, err := a.metric(t.Context(), "consul_rpc_too_large")
		if err != nil || n > a.refusals {
			t.Errorf("%s has counted %v calls that were refused for their size, error %v; want none", a.name, n-a.refusals, err)
		}
		a.refusals = n
	}
	log := harness.Good(os.ReadFile(a.LogFile()))(t)
	for line := range bytes.Lines(log[a.logRead:]) {
		if bytes.Contains(line, []byte(refusedForSize)) {
			t.Errorf("%s has logged a refusal for size: %.400s", a.name, line)
			break
		}
	}
	a.logRead = len(log)
}
