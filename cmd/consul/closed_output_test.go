package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"consul.internal/internal/platform"
	"consul.internal/test/harness"
)

// diesOfSIGPIPE is a script that succeeds only if it has inherited the default action of that signal.
const diesOfSIGPIPE = `sh -c 'kill -s PIPE $$'; test $? -gt 128`

// startUnread starts c with a standard output and error that nobody reads.
func (c *child) startUnread() *child {
	c.t.Helper()
	pipe := harness.ClosedPipe(c.t)
	c.cmd.Stdout, c.cmd.Stderr = pipe, pipe
	c.start()
	return c
}

// awaitRunning waits until done is true, and fails if the process ends before.
func (c *child) awaitRunning(what string, done func() bool) {
	c.t.Helper()
	harness.Await(c.t, what, func() bool {
		select {
		case <-c.exited:
			c.t.Fatalf("%q has ended with %v, want %s", c.cmd.Args[1:], c.cmd.ProcessState, what)
		default:
		}
		return done()
	})
}

func (c *child) wantEnd(want string) {
	c.t.Helper()
	c.wait()
	if got := c.cmd.ProcessState.String(); got != want {
		c.t.Errorf("%q has ended with %q, want %q", c.cmd.Args[1:], got, want)
	}
}

func (c *child) wantCleanStop() {
	c.t.Helper()
	c.signal(syscall.SIGTERM)
	c.wantEnd("exit status 0")
}

func fileExists(path string) func() bool {
	return func() bool {
		_, err := os.Stat(path)
		return err == nil
	}
}

func TestAgentSurvivesClosedOutput(t *testing.T) {
	dir := t.TempDir()
	pid := filepath.Join(dir, "pid")
	config := fmt.Sprintf(`enable_local_script_checks = true
		check { name = "signal" args = ["sh", "-c", %q] interval = "1s" }`, diesOfSIGPIPE)
	c, _ := newDev(t, nil, config, "-pid-file="+pid, "-log-file="+filepath.Join(dir, "consul.log"))
	c.startUnread().awaitRunning("a PID file", fileExists(pid))
	c.state()
	c.awaitRunning("a passing check", func() bool { return strings.Contains(c.get("/v1/agent/checks"), `"passing"`) })
	c.wantCleanStop()
	logs := harness.Good(filepath.Glob(filepath.Join(dir, "*.log")))(t)
	if len(logs) != 1 || len(harness.Good(os.ReadFile(logs[0]))(t)) == 0 {
		t.Errorf("the log files are %q, want one with lines", logs)
	}
}

func TestCommandsWithClosedOutput(t *testing.T) {
	agent, _ := startDev(t, "")
	agent.state()
	agent.awaitRunning("a leader", func() bool { return strings.Contains(agent.get("/v1/catalog/services"), `"consul"`) })
	startAt := func(t *testing.T, addr string, args ...string) *child {
		return newChild(t, nil, []string{"CONSUL_HTTP_ADDR=" + addr}, args...).startUnread()
	}

	t.Run("connect proxy", func(t *testing.T) {
		c := startAt(t, agent.addr, "connect", "proxy", "-service=web", "-register",
			"-listen=127.0.0.1:"+harness.Port(t), "-service-addr="+agent.addr)
		c.awaitRunning("a registration", func() bool { return strings.Contains(agent.get("/v1/agent/services"), "web") })
		c.wantCleanStop()
	})
	t.Run("connect sidecars", func(t *testing.T) {
		socket := filepath.Join(t.TempDir(), "s")
		owner, _ := startDev(t, fmt.Sprintf(`connect { proxy_socket = %q }`, socket))
		owner.state()
		c := startAt(t, owner.addr, "connect", "sidecars", "-socket="+socket)
		c.state()
		c.signal(syscall.SIGHUP)
		c.state()
		c.wantCleanStop()
	})
	t.Run("dns announce", func(t *testing.T) {
		if err := platform.NeedsLinux("the command"); err != nil {
			t.Skip(err)
		}
		// The agent does not share the address, so the command only logs that and writes the file.
		file := filepath.Join(t.TempDir(), "priority")
		c := startAt(t, agent.addr, "dns", "announce", "-vrrp", "-priority-file="+file, "192.0.2.53")
		c.awaitRunning("a priority", fileExists(file))
		c.wantCleanStop()
	})
	t.Run("watch", func(t *testing.T) {
		var requests atomic.Int64
		failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/v1/kv/") {
				requests.Add(1)
			}
			w.WriteHeader(http.StatusInternalServerError)
		}))
		defer failing.Close()
		c := startAt(t, failing.URL, "watch", "-type=key", "-key=k", "true")
		c.awaitRunning("a retry", func() bool { return requests.Load() > 1 })
		c.wantCleanStop()
	})
	t.Run("lock", func(t *testing.T) {
		startAt(t, agent.addr, "lock", "-verbose", "-child-exit-code", "job", diesOfSIGPIPE).wantEnd("exit status 0")
	})
	t.Run("debug", func(t *testing.T) {
		output := filepath.Join(t.TempDir(), "debug")
		startAt(t, agent.addr, "debug", "-capture=agent", "-output="+output).wantEnd("exit status 0")
	})
	t.Run("migrate", func(t *testing.T) {
		source, _ := startDev(t, "")
		source.state()
		startAt(t, agent.addr, "migrate", "-only=keys", source.addr).wantEnd("exit status 0")
	})
	for _, line := range []string{"kv export", "watch -type=services"} {
		t.Run(line, func(t *testing.T) { startAt(t, agent.addr, strings.Fields(line)...).wantEnd("signal: broken pipe") })
	}
	t.Run("monitor", func(t *testing.T) {
		logging := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "a line") }))
		defer logging.Close()
		startAt(t, logging.URL, "monitor").wantEnd("signal: broken pipe")
	})
}
