//go:build linux

package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

const (
	httpPort = 8500
	dnsPort  = 8600
	rpcPort  = 8300
	serfPort = 8301
	// requestTimeout is the timeout of one HTTP request. It is longer than the 7 s for
	// which an agent holds a request while there is no leader.
	requestTimeout = 10 * time.Second
	// quickTimeout is the timeout of a request that the agent can answer at once.
	quickTimeout = time.Second
)

// agent is an agent on a host. Restarts give it one process after another.
type agent struct {
	lab    *lab
	name   string
	host   *rig.Host
	disk   *rig.Disk // nil if dir is a plain folder
	dir    string
	server bool
	args   []string                      // flags in addition to those that start sets
	wrap   func(args ...string) []string // optional; changes the command line of the process
	http   *http.Client

	mu       sync.Mutex
	proc     *rig.Process
	expected map[*rig.Process]bool // processes that a test ends on purpose
}

func (a *agent) start() {
	a.lab.t.Helper()
	role := []string{}
	if a.server {
		role = append(role, "-server")
	}
	args := append([]string{
		harness.Binary(a.lab.t), "agent", "-node=" + a.name, "-bind=" + a.host.Addr().String(), "-client=127.0.0.1",
		"-data-dir=" + a.dir, "-log-level=info",
	}, append(role, a.args...)...)
	if a.wrap != nil {
		args = a.wrap(args...)
	}
	p, err := a.host.Start(args...)
	if err != nil {
		a.lab.t.Fatal(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.proc = p
}

// process returns the current process, or the last one if none runs.
func (a *agent) process() *rig.Process {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.proc
}

// alive reports whether the process runs.
func (a *agent) alive() bool {
	p := a.process()
	return p != nil && p.Alive()
}

// expectExit marks the current process as one that the test ends on purpose, and
// returns it.
func (a *agent) expectExit() *rig.Process {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.proc != nil {
		a.expected[a.proc] = true
	}
	return a.proc
}

func (a *agent) kill() {
	a.lab.t.Helper()
	if p := a.expectExit(); p != nil {
		if err := p.Kill(); err != nil {
			a.lab.t.Fatal(err)
		}
	}
}

func (a *agent) cli(ctx context.Context, args ...string) (string, error) {
	out, err := a.host.Run(ctx, append([]string{harness.Binary(a.lab.t)}, args...)...)
	return string(out), err
}

// errStatus is the error for every HTTP status except 200.
var errStatus = errors.New("HTTP")

func (a *agent) do(ctx context.Context, method, path string, body any) ([]byte, http.Header, error) {
	var text []byte
	switch b := body.(type) {
	case nil:
	case []byte:
		text = b
	default:
		var err error
		if text, err = json.Marshal(b); err != nil {
			return nil, nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, fmt.Sprintf("http://127.0.0.1:%d%s", httpPort, path), bytes.NewReader(text))
	if err != nil {
		return nil, nil, err
	}
	if token := a.lab.token.Load(); token != nil {
		req.Header.Set("X-Consul-Token", *token)
	}
	resp, err := a.http.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return out, resp.Header, fmt.Errorf("%w %d: %s", errStatus, resp.StatusCode, bytes.TrimSpace(out))
	}
	return out, resp.Header, nil
}

// get sends a GET request and decodes the JSON response.
func (a *agent) get(ctx context.Context, path string, into any) error {
	out, _, err := a.do(ctx, http.MethodGet, path, nil)
	if err != nil {
		return fmt.Errorf("%s: GET %s: %w", a.name, path, err)
	}
	if err := json.Unmarshal(out, into); err != nil {
		return fmt.Errorf("%s: GET %s: %w: %s", a.name, path, err, out)
	}
	return nil
}

// put sends a PUT request with a JSON body.
func (a *agent) put(ctx context.Context, path string, body any) error {
	if _, _, err := a.do(ctx, http.MethodPut, path, body); err != nil {
		return fmt.Errorf("%s: PUT %s: %w", a.name, path, err)
	}
	return nil
}

// leads reports whether the agent considers itself the leader.
func (a *agent) leads(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, quickTimeout)
	defer cancel()
	var at string
	return a.get(ctx, "/v1/status/leader", &at) == nil && at == a.host.At(rpcPort)
}

// voters returns the IDs of the voters and the name of the leader, as the agent reports
// them.
func (a *agent) voters(ctx context.Context, query string) (voters []string, leader string, err error) {
	var cfg struct {
		Servers []struct {
			ID, Node      string
			Leader, Voter bool
		}
	}
	if err := a.get(ctx, "/v1/operator/raft/configuration"+query, &cfg); err != nil {
		return nil, "", err
	}
	for _, s := range cfg.Servers {
		if s.Voter {
			voters = append(voters, s.ID)
		}
		if s.Leader {
			leader = s.Node
		}
	}
	return voters, leader, nil
}

// aliveMembers returns the names of the members that the agent considers alive.
func (a *agent) aliveMembers(ctx context.Context) ([]string, error) {
	var members []struct {
		Name   string
		Status int
	}
	if err := a.get(ctx, "/v1/agent/members", &members); err != nil {
		return nil, err
	}
	var names []string
	for _, m := range members {
		if m.Status == 1 { // serf: alive
			names = append(names, m.Name)
		}
	}
	return names, nil
}

// raft returns the raft statistics of the agent.
func (a *agent) raft(ctx context.Context) (map[string]string, error) {
	var self struct{ Stats map[string]map[string]string }
	if err := a.get(ctx, "/v1/agent/self", &self); err != nil {
		return nil, err
	}
	return self.Stats["raft"], nil
}

// id returns the node ID from the agent's data folder, in lower case as the agent reads it.
func (a *agent) id() string {
	text, err := os.ReadFile(filepath.Join(a.dir, "node-id"))
	if err != nil {
		return err.Error()
	}
	return strings.ToLower(strings.TrimSpace(string(text)))
}

// logs returns the output of all processes of the agent.
func (a *agent) logs() string {
	var b strings.Builder
	for _, p := range a.host.Processes() {
		text, err := os.ReadFile(p.Log())
		if err != nil {
			text = []byte(err.Error())
		}
		b.Write(text)
	}
	return b.String()
}

// clusterIDs returns the different cluster IDs in the server's files. A healthy server
// has exactly one.
func (a *agent) clusterIDs() []string {
	var ids []string
	for _, file := range []string{"cluster", "pledge", "members"} {
		text, err := os.ReadFile(filepath.Join(a.dir, "raft", file))
		if err != nil {
			continue
		}
		_, body, _ := bytes.Cut(text, []byte("\n"))
		var said struct {
			ID, ClusterID string
			Pledge        struct{ ClusterID string }
		}
		if json.Unmarshal(body, &said) != nil {
			continue
		}
		for _, id := range []string{said.ID, said.ClusterID, said.Pledge.ClusterID} {
			if id != "" && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// wipe deletes the agent's data, so that not even a power cut brings it back.
func (a *agent) wipe() error {
	if a.disk == nil {
		return os.RemoveAll(a.dir)
	}
	entries, err := os.ReadDir(a.dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(a.dir, e.Name())))
	}
	dir, errOpen := os.Open(a.dir)
	return errors.Join(err, errOpen, dir.Sync(), dir.Close())
}

// slowFor is the delay that slowSync adds to each fsync.
const slowFor = 200 * time.Millisecond

func slowSync(args ...string) []string { return rig.SlowSync(slowFor, args...) }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
