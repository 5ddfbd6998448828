package daemon_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/test/harness"
	"github.com/hashicorp/consul/api"
)

var upgradeFrom = flag.String("upgrade.from", "", "binary of the former release that TestRollingUpgrade starts with")

// upgradeCluster is a cluster whose servers are upgraded one by one.
type upgradeCluster struct {
	t       *testing.T
	bins    map[bool]string // binaries; true is the new one
	dirs    []string
	addrs   []string
	servers []*proc

	hadZones bool // the former release has DNS zones
}

func (u *upgradeCluster) start(i int, newer bool) {
	u.t.Helper()
	args := []string{"-bootstrap-expect=3", fmt.Sprintf("-node=s%d", i), "-log-level=info",
		"-hcl=raft_snapshot_threshold = 100 raft_snapshot_interval = \"5s\" raft_trailing_logs = 100"}
	for j, addr := range u.addrs {
		if j != i {
			args = append(args, "-retry-join="+addr)
		}
	}
	u.servers[i] = spawn(u.t, u.bins[newer], u.addrs[i], u.dirs[i], args...)
}

// leader waits for a leader and returns its index in servers.
func (u *upgradeCluster) leader() int {
	u.t.Helper()
	leader := -1
	harness.Await(u.t, "a leader", func() bool {
		for i, s := range u.servers {
			if at := leaderOf(s.node); at != "" {
				leader = slices.IndexFunc(u.servers, func(o *proc) bool { return at == o.addr+":8300" })
				return leader >= 0 && leaderOf(u.servers[leader].node) == at
			}
			_ = i
		}
		return false
	})
	return leader
}

// same waits until the leader reports that all servers have the same state.
func (u *upgradeCluster) same(when string) {
	u.t.Helper()
	last := ""
	defer func() {
		if u.t.Failed() {
			u.t.Logf("%s: %s", when, last)
		}
	}()
	harness.Await(u.t, "equal states "+when, func() bool {
		status, text := u.servers[u.leader()].request(u.t, http.MethodPut, "/v1/operator/raft/compare", nil)
		last = text
		var said struct {
			Same    bool
			Servers []struct{ Hash string }
		}
		return status == http.StatusOK && json.Unmarshal([]byte(text), &said) == nil && said.Same && len(said.Servers) == len(u.servers)
	})
}

// TestRollingUpgrade upgrades three servers of a former release one by one and kills
// the leader halfway. Meanwhile it writes objects with every field that this version
// added, and a client agent of each release and a second datacenter carry mesh traffic.
func TestRollingUpgrade(t *testing.T) {
	if *upgradeFrom == "" {
		t.Skip("make test-upgrade builds the former release and runs this")
	}
	old, err := filepath.Abs(*upgradeFrom)
	if err != nil {
		t.Fatal(err)
	}
	u := &upgradeCluster{
		t: t, bins: map[bool]string{false: old, true: harness.Binary(t)}, dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}, servers: make([]*proc, 3),
	}
	for range u.servers {
		u.addrs = append(u.addrs, harness.Loopback(t))
	}
	for i := range u.servers {
		u.start(i, false)
	}
	u.leader()
	status, _ := u.servers[0].request(t, http.MethodGet, "/v1/dns/zones", nil)
	u.hadZones = status != http.StatusNotFound
	mesh := u.startMesh()
	stopTraffic := mesh.traffic()
	mesh.checkPushes("with servers of the former release")
	w := u.write()

	first := (u.leader() + 1) % 3
	u.replace(first, true)
	w.some()
	u.same("with one new server")

	// The new server must lead followers of the former release, one of which has to
	// install its snapshot.
	u.servers[u.leader()].Kill(t)
	dead := slices.IndexFunc(u.servers, func(s *proc) bool { return s.Cmd.ProcessState != nil })
	w.some()
	u.start(dead, false)
	u.await("three voters", 3)
	for range 20 {
		if u.leader() == first {
			break
		}
		id := u.nodeID(first)
		u.servers[u.leader()].request(t, http.MethodPost, "/v1/operator/raft/transfer-leader?id="+id, nil)
	}
	if u.leader() != first {
		t.Fatal("the new server did not take over")
	}
	const roots = "/v1/connect/ca/roots"
	if status, _ := u.servers[(first+1)%3].request(t, http.MethodGet, roots, nil); status == http.StatusNotFound { // a release before the mesh
		if _, text := u.servers[first].request(t, http.MethodGet, roots, nil); !strings.Contains(text, "earlier release") {
			t.Errorf("roots beside servers of the former release: %s", text)
		}
	}
	u.refusesNewData(first, "on all servers")
	behind := (first + 1) % 3
	u.servers[behind].Kill(t)
	for range 5 {
		w.some()
	}
	u.start(behind, false)
	u.await("three voters", 3)
	u.same("with a leader of this version")
	mesh.checkPushes("with a leader of this version")

	for _, i := range []int{(first + 1) % 3, (first + 2) % 3} {
		u.replace(i, true)
		w.some()
		u.same(fmt.Sprintf("after server %d", i))
	}
	w.some()
	w.end()
	mesh.checkPushes("with servers of this version")
	stopTraffic()
	for _, s := range u.servers {
		harness.Await(t, "a leaf", func() bool { _, _, err := s.client.Agent().ConnectCALeaf("web", nil); return err == nil })
	}
	u.same("in the end")
	for i, s := range u.servers {
		w.check(s)
		text, err := os.ReadFile(filepath.Join(u.dirs[i], "log"))
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Split(string(text), "\n") {
			if strings.Contains(line, "differs from") || strings.Contains(line, "[ERROR]") && strings.Contains(line, "state") {
				t.Errorf("log of server %d: %s", i, line)
			}
		}
	}
	// Now all servers support the new fields.
	in := `{"Node":"after","Address":"10.1.1.1","Service":{"Service":"after","Locality":{"Region":"r1"}}}`
	if status, text := u.servers[0].request(t, http.MethodPut, "/v1/catalog/register", []byte(in)); status != http.StatusOK {
		t.Fatalf("%d %s", status, text)
	}
	harness.Await(t, "the field of a service", func() bool {
		_, text := u.servers[1].request(t, http.MethodGet, "/v1/catalog/service/after", nil)
		if strings.Contains(text, "r1") {
			return true
		}
		u.servers[0].request(t, http.MethodPut, "/v1/catalog/register", []byte(in)) // the leader checks once a second what all servers support
		return false
	})
	if mesh != nil {
		u.refusesNewData(0, "on the servers of all datacenters")
	}
	mesh.finish()
}

// replace stops a server cleanly and starts it with the other binary.
func (u *upgradeCluster) replace(i int, newer bool) {
	u.t.Helper()
	p := u.servers[i]
	if err := p.Cmd.Process.Signal(os.Interrupt); err != nil {
		u.t.Fatal(err)
	}
	_ = p.Cmd.Wait() // an interrupted server ends with status 1
	u.start(i, newer)
	u.await("three voters", 3)
}

// await waits until the leader reports the given number of healthy voters.
func (u *upgradeCluster) await(what string, servers int) {
	u.t.Helper()
	harness.Await(u.t, what, func() bool {
		_, text := u.servers[u.leader()].request(u.t, http.MethodGet, "/v1/operator/autopilot/health", nil)
		var health struct {
			Servers []struct{ Healthy, Voter bool }
		}
		n := 0
		if json.Unmarshal([]byte(text), &health) == nil {
			for _, s := range health.Servers {
				if s.Healthy && s.Voter {
					n++
				}
			}
		}
		return n == servers
	})
}

func (u *upgradeCluster) nodeID(i int) string {
	self, err := u.servers[i].client.Agent().Self()
	if err != nil {
		u.t.Fatal(err)
	}
	return fmt.Sprint(self["Config"]["NodeID"])
}

// upgradeWriter writes keys, and services with new fields, and records the acknowledged
// ones.
type upgradeWriter struct {
	u     *upgradeCluster
	done  chan struct{}
	wg    sync.WaitGroup
	count atomic.Int64

	mu    sync.Mutex
	acked []string
}

func (u *upgradeCluster) write() *upgradeWriter {
	w := &upgradeWriter{u: u, done: make(chan struct{})}
	addrs := []string{u.servers[0].addr, u.servers[1].addr, u.servers[2].addr}
	for i, addr := range addrs {
		client := &http.Client{Timeout: 10 * time.Second}
		w.wg.Go(func() {
			defer client.CloseIdleConnections()
			for n := 0; ; n++ {
				select {
				case <-w.done:
					return
				default:
				}
				name := fmt.Sprintf("w%d-%d", i, n)
				body := fmt.Sprintf(`{"Node":"n-%s","Address":"10.0.0.1","Locality":{"Region":"r1","Zone":"z"},"Service":{"Service":"%s","Port":1,"Ports":[{"Name":"a","Port":1,"Default":true}],"Locality":{"Region":"r1"},
"Proxy":{"LocalServiceSocketPath":"/s"}},"Check":{"CheckID":"%s","Status":"passing","Definition":{"SessionName":"x","Interval":"1s"}}}`, name, name, name)
				if w.put(client, "http://"+addr+":8500/v1/catalog/register", body) && w.put(client, "http://"+addr+":8500/v1/kv/"+name, name) {
					w.mu.Lock()
					w.acked = append(w.acked, name)
					w.mu.Unlock()
					w.count.Add(1)
				}
			}
		})
	}
	return w
}

func (w *upgradeWriter) put(client *http.Client, url, body string) bool {
	req, err := http.NewRequest(http.MethodPut, url, bytes.NewReader([]byte(body)))
	if err != nil {
		w.u.t.Error(err)
		return false
	}
	r, err := client.Do(req)
	if err != nil {
		return false // the server is down
	}
	_ = r.Body.Close()
	return r.StatusCode == http.StatusOK
}

// some waits for 100 more acknowledged writes.
func (w *upgradeWriter) some() {
	w.u.t.Helper()
	until := w.count.Load() + 100
	harness.Await(w.u.t, "writes", func() bool { return w.count.Load() >= until })
}

func (w *upgradeWriter) end() { close(w.done); w.wg.Wait() }

// check checks that a server's own copy of the state has all acknowledged writes.
func (w *upgradeWriter) check(s *proc) {
	w.u.t.Helper()
	stale := &api.QueryOptions{AllowStale: true}
	keys, _, err := s.client.KV().Keys("", "", stale)
	if err != nil {
		w.u.t.Fatal(err)
	}
	services, _, err := s.client.Catalog().Services(stale)
	if err != nil {
		w.u.t.Fatal(err)
	}
	slices.Sort(keys)
	lost := 0
	for _, name := range w.acked {
		_, key := slices.BinarySearch(keys, name)
		if _, service := services[name]; !key || !service {
			lost++
		}
	}
	if lost > 0 {
		w.u.t.Errorf("%s lost %d of %d acknowledged writes", s.addr, lost, len(w.acked))
	}
}
