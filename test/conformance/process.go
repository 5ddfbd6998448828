package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// firstPort is the lowest port assigned to agents. No recorded case uses it, and it is below
	// the ephemeral range, so other processes' outgoing connections cannot take it.
	firstPort = 27310
	// portsPerAgent is the size of the port block reserved for each agent.
	portsPerAgent = 10
	// readyTimeout is how long an agent may take to start. A healthy start takes less than a
	// second; the limit keeps a broken build from stalling the whole run.
	readyTimeout = 15 * time.Second
	// stopTimeout is how long an agent may take to exit after a signal.
	stopTimeout  = 20 * time.Second
	pollInterval = 50 * time.Millisecond
	// logTail is the number of log lines included in a failure report.
	logTail = 30
)

// Addresses allocates loopback addresses. The second octet is derived from the process ID, so
// that concurrent runs on one machine do not collide.
type Addresses struct{ n atomic.Uint32 }

// Next returns an unused address in 127.0.0.0/8. It is never in 127.0.0.0/16, whose
// addresses have a meaning in the recorded cases.
func (a *Addresses) Next() string {
	n := a.n.Add(1) - 1
	return fmt.Sprintf("127.%d.%d.%d", 20+os.Getpid()%200, n/250, n%250+1)
}

// Agent is an agent process with its configuration.
type Agent struct {
	Name, IP   string
	Dir        string // data, configuration and log of the agent
	ConfigFile string
	Args       []string // all arguments, "agent" included
	Token      string
	ports      map[string]int
	bin        string
	work       string // working directory of the process

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{}
	wg     sync.WaitGroup
}

// newAgent creates an agent's directory and assigns it the port block selected by index.
func newAgent(bin, name, ip, dir string, index int) (*Agent, error) {
	a := &Agent{Name: name, IP: ip, Dir: filepath.Join(dir, name), bin: bin, work: dir, ports: map[string]int{}}
	for i, p := range []string{"dns", "http", "server", "serf_lan", "serf_wan", "grpc", "grpc_tls", "https"} {
		a.ports[p] = firstPort + index*portsPerAgent + i
	}
	a.ConfigFile = filepath.Join(a.Dir, "config.json")
	return a, os.MkdirAll(a.Dir, 0o700)
}

// Addr returns the address and port of one of the agent's listeners.
func (a *Agent) Addr(port string) string { return net.JoinHostPort(a.IP, strconv.Itoa(a.ports[port])) }

// WriteConfig writes the agent's configuration file.
func (a *Agent) WriteConfig(cfg map[string]any) error {
	raw, err := json.MarshalIndent(cfg, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(a.ConfigFile, raw, 0o600)
}

// Start starts the process. Its output goes to agent.log in a.Dir.
func (a *Agent) Start() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	log, err := os.OpenFile(filepath.Join(a.Dir, "agent.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	cmd := exec.Command(a.bin, a.Args...)
	cmd.Dir = a.work
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = []string{"HOME=" + a.work, "PATH=" + os.Getenv("PATH")}
	if err := cmd.Start(); err != nil {
		return errors.Join(err, log.Close())
	}
	exited := make(chan struct{})
	a.cmd, a.exited = cmd, exited
	a.wg.Go(func() { // Signal waits for this goroutine
		defer close(exited)
		_ = cmd.Wait() // only steps of type cli check an exit code
		_ = log.Close()
	})
	return nil
}

// Signal sends sig to the process and waits for it to exit.
func (a *Agent) Signal(sig syscall.Signal) error {
	a.mu.Lock()
	cmd, exited := a.cmd, a.exited
	a.mu.Unlock()
	if cmd == nil {
		return nil
	}
	if err := cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-exited:
		return nil
	case <-time.After(stopTimeout):
	}
	_ = cmd.Process.Kill()
	<-exited
	return fmt.Errorf("agent %s did not end within %v after %v", a.Name, stopTimeout, sig)
}

// gone reports whether the process has exited.
func (a *Agent) gone() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-a.exited:
		return true
	default:
		return false
	}
}

// Tail returns the last lines of the agent's log.
func (a *Agent) Tail() string {
	raw, err := os.ReadFile(filepath.Join(a.Dir, "agent.log"))
	if err != nil {
		return ""
	}
	lines := strings.Split(strings.TrimRight(string(raw), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-logTail):], "\n")
}

// crash returns the part of the agent's log that reports a panic or a data race, or "" if there
// is none. The log must be checked because an agent may still answer correctly afterwards.
func (a *Agent) crash() string {
	raw, err := os.ReadFile(filepath.Join(a.Dir, "agent.log"))
	if err != nil {
		return ""
	}
	for _, sign := range []string{"WARNING: DATA RACE", "\npanic: ", "\nfatal error: ", "runtime error: "} {
		if i := strings.Index(string(raw), sign); i >= 0 {
			return "agent " + a.Name + ":\n" + indent(clip(string(raw[i:])))
		}
	}
	return ""
}

// reportCrashes reports a failure for each agent whose log shows a panic or a data race.
func (r *Runner) reportCrashes(suite, area, file string, agents []*Agent) {
	for _, a := range agents {
		if text := a.crash(); text != "" {
			r.Report.Add(Result{Suite: suite, Area: area, Name: file + "/crash", Outcome: Failed, Detail: text})
		}
	}
}

// await polls until ok returns true. It fails if the process exits or limit elapses.
func (a *Agent) await(ctx context.Context, limit time.Duration, ok func() bool) error {
	deadline := time.Now().Add(limit)
	for !ok() {
		if a.gone() {
			return fmt.Errorf("agent %s ended while starting", a.Name)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("agent %s was not ready within %v", a.Name, limit)
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// get sends a GET request to the agent and decodes the JSON response into out, unless
// out is nil.
func (a *Agent) get(ctx context.Context, client *http.Client, path, token string, out any) (int, []byte, error) {
	return a.do(ctx, client, http.MethodGet, path, token, nil, out)
}

func (a *Agent) do(ctx context.Context, client *http.Client, method, path, token string, body []byte, out any) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // longer than any setup request takes
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+a.Addr("http")+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	if token != "" {
		req.Header.Set("X-Consul-Token", token)
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return res.StatusCode, raw, err
	}
	if out != nil && res.StatusCode == http.StatusOK {
		err = json.Unmarshal(raw, out)
	}
	return res.StatusCode, raw, err
}

// newHTTPClient returns a client that follows no redirects and adds no compression, as
// the file formats require.
func newHTTPClient() *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 8},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
