//go:build linux

package sizes

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"consul.internal/internal/loopback"
	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// patience bounds each request and each wait. Only a failing test waits that long.
const patience = 5 * time.Minute

// A world is two datacenters. dc1 has the data of the row, and dc2 replicates its tokens.
type world struct {
	row
	top *testing.T // owns the processes
	dir string     // the working directory of the commands

	leader, follower, client *agent
	small                    *agent // a client agent of dc1 that may use smallMemory
	remoteServer, remote     *agent // the server and the client agent of dc2

	https     *tls.Config
	publicKey string // in PEM, as the content of a JSON string
	costs     map[string][]cost
	smallUsed bool // the small agent has been asked for its names
}

func (w *world) agents() []*agent {
	return []*agent{w.leader, w.follower, w.client, w.small, w.remoteServer, w.remote}
}

// askers returns the agents whose answers the sweep compares.
func (w *world) askers() []*agent { return []*agent{w.leader, w.follower, w.client, w.remote} }

func newWorld(t *testing.T, r row) *world {
	if interfaces := harness.Good(net.Interfaces())(t); slices.ContainsFunc(interfaces, leadsOutside) {
		t.Fatal("the test needs a network namespace of its own; run make test-sizes")
	}
	w := &world{row: r, top: t, dir: t.TempDir(), costs: map[string][]cost{}}
	w.configure(t)
	w.writeFiles(t)
	began := time.Now()
	r.writeSnapshot(t, filepath.Join(w.dir, "generated.snap"))
	debug.FreeOSMemory()
	t.Logf("generated the snapshot in %v", time.Since(began).Round(time.Second))

	w.leader.start(t)
	w.leader.awaitWrites(t)
	archive := string(harness.Good(os.ReadFile(filepath.Join(w.dir, "generated.snap")))(t))
	w.leader.must(t, "PUT", "/v1/snapshot", archive)
	w.leader.awaitWrites(t)
	t.Logf("restored %d KB after %v", len(archive)/kb, time.Since(began).Round(time.Second))
	w.addObjects(t)
	for _, a := range w.agents()[1:] {
		a.start(t)
	}
	w.awaitReady(t)
	t.Logf("all agents are ready after %v", time.Since(began).Round(time.Second))
	return w
}

func leadsOutside(i net.Interface) bool {
	return i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0
}

func (w *world) configure(t *testing.T) {
	ca, caPEM := lab.LongAuthority(t)
	w.https = &tls.Config{
		RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1",
		Certificates: []tls.Certificate{lab.CertificateOf(t, t.TempDir(), ca, tlsx.Client, "dc1", -time.Hour, 12*time.Hour)},
	}
	w.https.RootCAs.AppendCertsFromPEM(caPEM)
	client := &http.Client{
		Transport:     &http.Transport{DialContext: loopback.Dial, DisableCompression: true, MaxIdleConnsPerHost: workers},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(client.CloseIdleConnections)
	add := func(name, addr, dc string, role tlsx.Role, memory int64, own string) *agent {
		a := &agent{name: name, dc: dc, memory: memory, http: client}
		a.Addr, a.Dir = addr, t.TempDir()
		a.Env = []string{"GODEBUG=memprofilerate=0"} // keeps the heap profile empty, so that reading its totals costs nothing
		harness.Write(t, filepath.Join(a.Dir, "agent.hcl"), lab.Secure(t, ca, caPEM, role, dc)+own+fmt.Sprintf(`
node_name          = %q
datacenter         = %q
primary_datacenter = "dc1"
server             = %t
data_dir           = "%s/data"
bind_addr          = %[7]q
client_addr        = %[7]q
retry_interval     = "1s"
retry_interval_wan = "1s"
ports { https = 8501 }
ui_config { enabled = true }
connect { enabled = true }
limits { http_max_conns_per_client = 0 }
acl {
  enabled                  = true
  default_policy           = "deny"
  enable_token_replication = true
  tokens {
    initial_management = %[5]q
    agent              = %[5]q
    replication        = %[5]q
    dns                = %[6]q
  }
}
`, name, dc, role == tlsx.Server, a.Dir, rootToken, dnsToken, addr))
		a.limitMemory(t)
		return a
	}
	const (
		first = "bootstrap_expect = 1\nautopilot { server_stabilization_time = \"1s\" }\n"
		inDC1 = `retry_join = ["127.0.1.1"]`
	)
	w.leader = add("leader", "127.0.1.1", "dc1", tlsx.Server, w.memory, first)
	w.follower = add("follower", "127.0.1.2", "dc1", tlsx.Server, w.memory, inDC1)
	// The agents of the sweep must have the memory for the largest reply.
	w.client = add("client", "127.0.1.3", "dc1", tlsx.Client, w.memory, inDC1)
	w.small = add("small", "127.0.1.4", "dc1", tlsx.Client, w.smallMemory(), inDC1)
	w.remoteServer = add("remote-server", "127.0.2.1", "dc2", tlsx.Server, w.memory, first+`retry_join_wan = ["127.0.1.1"]`)
	w.remote = add("remote", "127.0.2.2", "dc2", tlsx.Client, w.memory, `retry_join = ["127.0.2.1"]`)
}

// writeFiles writes the files that the cases name.
func (w *world) writeFiles(t *testing.T) {
	key := harness.Good(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	block := &pem.Block{Type: "PUBLIC KEY", Bytes: harness.Good(x509.MarshalPKIXPublicKey(&key.PublicKey))(t)}
	w.publicKey = strings.ReplaceAll(string(pem.EncodeToMemory(block)), "\n", `\n`)
	for name, text := range map[string]string{
		"zone.txt":    w.zoneFile(),
		"root.token":  rootToken,
		"rules.hcl":   readRules(`key_prefix "shared/"`),
		"entry.json":  `{"Kind":"service-defaults","Name":"large","Protocol":"http"}`,
		"query.json":  `{"Name":"swept","Service":{"Service":"large"}}`,
		"keys.json":   `[{"key":"swept/a","value":"dg=="}]`,
		"ca.json":     `{"Provider":"consul"}`,
		"method.json": `{"JWTValidationPubKeys":["` + w.publicKey + `"],"BoundIssuer":"i"}`,
	} {
		harness.Write(t, filepath.Join(w.dir, name), text)
	}
}

// awaitReady waits until every agent takes writes, and both servers of dc1 vote.
func (w *world) awaitReady(t *testing.T) {
	t.Helper()
	for _, a := range w.agents() {
		a.awaitWrites(t)
	}
	await(t, "a way from dc2 to dc1", func() error {
		return w.remote.send(t.Context(), rootToken, request{"PUT", "/v1/kv/ready?dc=dc1", ""}).want(200)
	})
	await(t, "two voters", func() error {
		got := w.leader.get(t.Context(), "/v1/operator/raft/configuration")
		return lab.Unless(strings.Count(got.text(), `"Voter":true`) == 2, "%v", got)
	})
	await(t, "the follower's copy of the data", func() error {
		return w.follower.get(t.Context(), "/v1/kv/ready?stale").want(200)
	})
}

// revive starts the agents that have died in an earlier part, so that one failure does not hide the others.
func (w *world) revive(t *testing.T) {
	dead := slices.DeleteFunc(w.agents(), (*agent).running)
	for _, a := range dead {
		a.start(w.top)
	}
	if len(dead) > 0 {
		w.awaitReady(t)
	}
	if w.leaderAddr(t) == w.leader.Addr {
		return
	}
	harness.Late(t, "the leader has lost its leadership")
	w.awaitReady(t)
	if w.leaderAddr(t) == w.follower.Addr {
		w.follower.must(t, "POST", "/v1/operator/raft/transfer-leader", "")
		w.awaitLeader(t, w.leader)
	}
}

func (w *world) leaderAddr(t *testing.T) string {
	addr, _, _ := strings.Cut(decode[string](t, w.leader.must(t, "GET", "/v1/status/leader", "")), ":")
	return addr
}

func (w *world) awaitLeader(t *testing.T, a *agent) {
	t.Helper()
	await(t, "the leadership of "+a.name, func() error { return lab.Unless(w.leaderAddr(t) == a.Addr, "another server leads") })
	w.awaitReady(t)
}

func await(t *testing.T, what string, try func() error) {
	t.Helper()
	harness.Within(t, patience, what, try)
}

// pause lets real time pass, for phases that watch a steady state.
func pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}

const workers = 16

// each calls f for the numbers below n, several at once, and returns the first error.
func each(n int, f func(int) error) error {
	g, ctx := errgroup.WithContext(context.Background())
	g.SetLimit(workers)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		g.Go(func() error { return f(i) })
	}
	return g.Wait()
}

func decode[T any](t *testing.T, a *answer) (v T) {
	t.Helper()
	harness.Must(t, json.Unmarshal(a.head, &v))
	return v
}
