package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// logTail is the number of bytes of an agent's log that a failed test prints.
const logTail = 8 << 10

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

	Cmd *exec.Cmd // set by Start
}

// Start runs "consul agent" with args until the test ends. It does not wait for the
// agent to listen. If the test fails, it prints the end of the agent's log.
func (a *Agent) Start(t testing.TB, args ...string) {
	t.Helper()
	if a.Binary == "" {
		a.Binary = Binary(t)
	}
	if a.Addr == "" {
		a.Addr = Loopback(t)
	}
	if a.Dir == "" {
		a.Dir = t.TempDir()
	}
	log, err := os.OpenFile(a.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	a.Cmd = exec.Command(a.Binary, append([]string{"agent", "-bind=" + a.Addr, "-client=" + a.Addr}, args...)...)
	a.Cmd.Dir, a.Cmd.Stdout, a.Cmd.Stderr = a.Dir, log, log
	if err := a.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Kill(t) })
}

// LogFile returns the path of the file that has the agent's output.
func (a *Agent) LogFile() string { return filepath.Join(a.Dir, "log") }

// Kill ends the process with SIGKILL and waits for it. Further calls do nothing.
func (a *Agent) Kill(t testing.TB) {
	t.Helper()
	if a.Cmd.ProcessState != nil {
		return
	}
	if err := a.Cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Error(err)
	}
	_ = a.Cmd.Wait() // always reports the signal
	if t.Failed() {
		text, err := os.ReadFile(a.LogFile())
		t.Logf("log of the agent: %v\n%s", err, text[max(0, len(text)-logTail):])
	}
}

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
