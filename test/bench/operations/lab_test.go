//go:build linux

package operations

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/test/harness"
)

const baseSettings = `
performance { raft_multiplier = 1 }
limits { http_max_conns_per_client = 8000 }
retry_interval = "1s"
retry_interval_wan = "1s"
enable_debug = true
log_level = "error"
`

// A lab is one binary's copy of a world. Its methods report a failure to the test and go on, so any goroutine may call those that start
// no agent.
type lab struct {
	t       *testing.T
	binary  string
	network string // the first three bytes of the addresses
	agents  []*agent
	client  *http.Client   // asks for gzip, as the official client does
	helpers sync.WaitGroup // they end with the test's context

	mu    sync.Mutex
	ended cost // of the commands and agents that have ended
}

func newLab(t *testing.T, binary, network string) *lab {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}
	l := &lab{t: t, binary: binary, network: network, client: client}
	t.Cleanup(func() {
		l.helpers.Wait()
		client.CloseIdleConnections()
	})
	return l
}

func (l *lab) check(err error) {
	if err != nil && l.t.Context().Err() == nil {
		l.t.Errorf("with %s: %v", l.binary, err)
	}
}

func (l *lab) pause(d time.Duration) { sleep.For(l.t.Context(), d) }

func (l *lab) address(host int) string { return fmt.Sprintf("%s.%d", l.network, host) }

// joining returns the setting that joins the first n agents.
func (l *lab) joining(n int) string {
	return "retry_join = [" + list(n, ", ", func(i int) string { return fmt.Sprintf("%q", l.address(i+1)) }) + "]"
}

const onlyServer = "server = true\nbootstrap_expect = 1"

// secondDatacenter returns the settings of dc2's only server.
func (l *lab) secondDatacenter() string {
	return fmt.Sprintf("%s\ndatacenter = \"dc2\"\nretry_join_wan = [%q]", onlyServer, l.address(1))
}

// startCluster starts three servers, and swaps them so that the first one leads.
func (l *lab) startCluster(servers ...*agent) {
	for _, a := range servers {
		a.start("server = true", "bootstrap_expect = 3", l.joining(3))
	}
	for _, a := range servers {
		a.awaitWrites("")
	}
	leader := servers[0].get("/v1/status/leader")
	i := slices.IndexFunc(servers, func(a *agent) bool { return strings.Contains(leader, a.Addr+":") })
	*servers[0], *servers[i] = *servers[i], *servers[0]
}

// count adds the cost of a process that has ended.
func (l *lab) count(p *os.ProcessState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended.amount += float64((p.UserTime() + p.SystemTime()).Microseconds())
	l.ended.disk += float64(p.SysUsage().(*syscall.Rusage).Oublock) * 512
}

type agent struct {
	*harness.Agent
	lab   *lab
	name  string
	token string
}

// agent describes the agent at an address of the lab.
func (l *lab) agent(name string, host int) *agent {
	a := &agent{Agent: &harness.Agent{Binary: l.binary, Addr: l.address(host), Dir: filepath.Join(l.t.TempDir(), name)}, lab: l, name: name}
	l.agents = append(l.agents, a)
	return a
}

// write creates a file in the agent's directory, and returns its path.
func (a *agent) write(name, text string) string {
	return harness.Write(a.lab.t, filepath.Join(a.Dir, name), text)
}

func (a *agent) start(settings ...string) {
	own := fmt.Sprintf("node_name = %q\ndata_dir = \"data\"\nprimary_datacenter = \"dc1\"\n", a.name)
	a.write("config/agent.hcl", baseSettings+own+strings.Join(settings, "\n")+"\n")
	a.resume()
}

// resume starts the agent with the files that it has.
func (a *agent) resume() { a.Start(a.lab.t, "-config-dir=config") }

func (a *agent) running() bool { return a.Cmd != nil && a.Cmd.ProcessState == nil }

// stop sends a signal, which may be 0, and waits for the agent's end.
func (a *agent) stop(signal syscall.Signal) {
	if a.running() {
		a.Stop(a.lab.t, signal)
		a.lab.count(a.Cmd.ProcessState)
	}
}

// await repeats a request until its reply has the marks.
func (a *agent) await(method, path, body string, want ...mark) {
	harness.Eventually(a.lab.t, a.name+": "+path, func(ctx context.Context) error {
		_, _, err := a.try(ctx, method, path, body, want...)
		return err
	})
}

func (a *agent) awaitWrites(query string) { a.await(http.MethodPut, "/v1/kv/ready"+query, "1", stored) }

// command runs the binary as a client of the agent, and returns its output.
func (a *agent) command(want mark, args ...string) string {
	cmd := exec.CommandContext(a.lab.t.Context(), a.Binary, args...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + a.Addr + ":8500", "CONSUL_HTTP_TOKEN=" + a.token, "HOME=" + a.Dir, "PATH=" + os.Getenv("PATH")}
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if cmd.ProcessState != nil {
		a.lab.count(cmd.ProcessState)
	}
	if err == nil {
		err = want.check(string(out) + complaints.String())
	}
	if err != nil {
		a.lab.check(fmt.Errorf("consul %s: %w: %.300s%.300s", strings.Join(args, " "), err, out, &complaints))
	}
	return string(out)
}
