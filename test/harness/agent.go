package harness

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// Loopback returns a loopback address on which the server port is free. An agent with
// its own address can use the default ports, also while other tests run.
func Loopback(t testing.TB) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		Unavailable(t, "only Linux has many loopback addresses")
	}
	for range 100 {
		addr := fmt.Sprintf("127.%d.%d.%d", 64+rand.IntN(64), 1+rand.IntN(254), 1+rand.IntN(254))
		l, err := net.Listen("tcp", addr+":8300")
		if err != nil {
			continue
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		return addr
	}
	t.Fatal("no free loopback address")
	return ""
}

// Agent is an agent in its own process, on the default ports of a loopback address.
type Agent struct {
	Binary string // default: the result of Binary
	Addr   string // default: the result of Loopback
	Dir    string // working directory, with the file "log"; default: a temporary one

	Prefix []string // a command that executes the agent in its own place, such as nsenter with its flags
	Env    []string // added to the test's environment
	Token  string   // sent by Call

	// OwnNetwork omits -bind and -client, for an agent that has a network namespace to itself.
	// Call and AwaitLeader cannot reach such an agent.
	OwnNetwork bool

	Process
}

// Start runs "consul agent" with args until the test ends. It does not wait for the
// agent to listen. If the test fails, it prints the end of the agent's log.
func (a *Agent) Start(t testing.TB, args ...string) {
	t.Helper()
	cmd := a.Command(t, args...)
	a.logFile = a.LogFile()
	a.Process.Start(t, cmd)
}

// Command fills in the defaults, and returns the command that Start would run. It is for
// tests in which something else owns the process, such as a host of test/rig.
func (a *Agent) Command(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	if a.Binary == "" {
		a.Binary = Binary(t)
	}
	if !a.OwnNetwork {
		if a.Addr == "" {
			a.Addr = Loopback(t)
		}
		args = append([]string{"-bind=" + a.Addr, "-client=" + a.Addr}, args...)
	}
	if a.Dir == "" {
		a.Dir = t.TempDir()
	}
	line := slices.Concat(a.Prefix, []string{a.Binary, "agent"}, args)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = a.Dir
	cmd.Env = append(cmd.Environ(), a.Env...)
	return cmd
}

// LogFile returns the path of the file that has the agent's output.
func (a *Agent) LogFile() string { return filepath.Join(a.Dir, "log") }

// AwaitLeader waits until the agent knows a leader.
func (a *Agent) AwaitLeader(t testing.TB) {
	t.Helper()
	Eventually(t, "a leader", func(ctx context.Context) error {
		leader, err := a.Call(ctx, http.MethodGet, "/v1/status/leader", "")
		if err == nil && !strings.Contains(leader, ":") {
			return fmt.Errorf("the agent reports the leader %s", leader)
		}
		return err
	})
}

// Call sends a request to the agent's HTTP API and returns the body of the response. A
// status other than 200 is an error.
func (a *Agent) Call(ctx context.Context, method, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+a.Addr+":8500"+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if a.Token != "" {
		req.Header.Set("X-Consul-Token", a.Token)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, res.Status, text)
	}
	return string(text), err
}
