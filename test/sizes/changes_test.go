//go:build linux

package sizes

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// maxChangeBytes is what one change may cause on a client agent's disk, or between two datacenters.
const maxChangeBytes = 20 * kb

// removeEverywhere removes an instance of the large service and a token, which every agent has used.
func (w *world) removeEverywhere(t *testing.T) {
	ctx, made := t.Context(), w.createToken(t)
	names := []string{"canary.large.service.dc1.consul", "canary.query.dc1.consul"}
	for _, a := range w.agents() {
		for _, name := range names {
			learn(t, func() error { return a.resolves(ctx, name) })
		}
		learn(t, func() error { return a.accepts(ctx, made.SecretID) })
	}
	canary := w.instance(0)
	w.leader.must(t, "PUT", "/v1/catalog/deregister", fmt.Sprintf(`{"Node":%q,"ServiceID":%q}`, canary.Node.Name, canary.Service.ID))
	defer w.register(t, canary)
	w.leader.must(t, "DELETE", "/v1/acl/token/"+made.AccessorID, "")
	for _, a := range w.agents() {
		for _, name := range names {
			harness.Within(t, 10*time.Second+harness.Grace(), "the removal of the instance", func() error {
				n, err := a.lookup(ctx, name)
				return lab.Unless(n == 0 && err == nil, "%s at %s: got %d addresses, error %v", name, a.name, n, err)
			})
		}
	}
	for _, a := range w.agents() {
		const tokenTTL = 30 * time.Second // the default of acl.token_ttl
		harness.Within(t, tokenTTL+10*time.Second+harness.Grace(), "the refusal of the token", func() error {
			return a.send(ctx, made.SecretID, request{"GET", sharedKey, ""}).want(403)
		})
	}
}

// learn waits for the first answer of an agent, which has to fetch it.
func learn(t *testing.T, try func() error) {
	t.Helper()
	harness.Within(t, time.Minute, "the first answer", try)
}

// register writes an instance with its check.
func (w *world) register(t *testing.T, in *catalog.Registration) {
	t.Helper()
	s, c := in.Service, in.Checks[0]
	tags, meta := harness.Good(json.Marshal(s.Tags))(t), harness.Good(json.Marshal(s.Meta))(t)
	w.leader.must(t, "PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":%q,"SkipNodeUpdate":true,
		"Service":{"ID":%q,"Service":%q,"Port":%d,"Tags":%s,"Meta":%s},
		"Check":{"CheckID":%q,"Name":%q,"Type":%q,"Status":%q,"Output":%q,"ServiceID":%[2]q}}`,
		in.Node.Name, s.ID, s.Name, s.Port, tags, meta, c.CheckID, c.Name, c.Type, c.Status, c.Output))
}

// countDiskWrites changes instances of the large service twice a second, first only in their output, and then in their status.
func (w *world) countDiskWrites(t *testing.T) {
	ctx, clients := t.Context(), []*agent{w.client, w.small, w.remote}
	change := func(period time.Duration, edit func(*catalog.Check)) (changes int64) {
		for until := time.Now().Add(period); time.Now().Before(until); pause(ctx, 500*time.Millisecond) {
			changes++
			in := w.instance(1 + int(changes)%(w.large-1))
			edit(in.Checks[0])
			w.register(t, in)
			for _, a := range clients {
				harness.Must(t, a.resolves(ctx, "large.service.dc1.consul"))
			}
		}
		return changes
	}
	for _, a := range clients {
		learn(t, func() error { return a.resolves(ctx, "large.service.dc1.consul") })
	}
	// The files must first come to rest after the earlier parts.
	var before map[string]string
	await(t, "a pause in the client agents' writes", func() error {
		before = savedFiles(t, clients)
		pause(ctx, 5*time.Second)
		return lab.Unless(maps.Equal(before, savedFiles(t, clients)), "they still write")
	})
	change(w.observe/4, func(c *catalog.Check) { c.Output += " again" })
	for path, state := range savedFiles(t, clients) {
		if state != before[path] {
			t.Errorf("changed output alone has changed %s from %q to %q", path, before[path], state)
		}
	}

	written := map[*agent]int64{}
	for _, a := range w.agents() {
		written[a] = a.figure("io", "write_bytes")
	}
	changes := change(w.observe, func(c *catalog.Check) { c.Status = catalog.Critical })
	for _, a := range w.agents() {
		written[a] = (a.figure("io", "write_bytes") - written[a]) / changes
		t.Logf("%s writes %d bytes for each of %d changed instances", a.name, written[a], changes)
	}
	if written[w.leader] == 0 {
		harness.Unavailable(t, "the kernel counts no writes to %s; set TMPDIR to a directory on a disk", w.leader.Dir)
	}
	for _, a := range clients {
		if written[a] > maxChangeBytes {
			t.Errorf("%s writes %d bytes for each changed instance, want at most %d", a.name, written[a], maxChangeBytes)
		}
	}
}

// savedFiles returns the size and time of each file in the agents' data directories. It leaves out the files that an agent
// writes by a timer, whatever the catalog does: those of gossip, the record of lookups, and the time of the servers' last answer.
func savedFiles(t *testing.T, agents []*agent) map[string]string {
	files := map[string]string{}
	for _, a := range agents {
		harness.Must(t, filepath.Walk(filepath.Join(a.Dir, "data"), func(path string, info fs.FileInfo, err error) error {
			byTimer := strings.Contains(path, "/serf/") || slices.Contains([]string{"lookups", "cluster.json"}, filepath.Base(path))
			if err == nil && !info.IsDir() && !byTimer { // a temporary file may be gone
				files[a.name+strings.TrimPrefix(path, a.Dir)] = fmt.Sprint(info.Size(), " bytes at ", info.ModTime().Format(time.StampMilli))
			}
			return nil
		}))
	}
	return files
}

// countWANBytes creates tokens one by one, and counts the bytes between the servers of the two datacenters.
func (w *world) countWANBytes(t *testing.T) {
	replicate := func() {
		made := w.createToken(t)
		harness.Within(t, w.observe+harness.Grace(), "the token's replication", func() error {
			got := w.remoteServer.must(t, "GET", "/v1/acl/replication", "")
			return lab.Unless(decode[struct{ ReplicatedTokenIndex uint64 }](t, got).ReplicatedTokenIndex >= made.CreateIndex, "%v", got)
		})
	}
	traffic := func() map[string]int64 {
		all := connections(t, w.remoteServer, w.leader)
		maps.Copy(all, connections(t, w.remoteServer, w.follower))
		return all
	}
	replicate()
	const tokens = 5
	before := traffic()
	for range tokens {
		replicate()
	}
	var sum int64
	for pair, bytes := range traffic() {
		sum += bytes - before[pair]
	}
	t.Logf("one new token among %d causes %d bytes between the datacenters", w.tokens, sum/tokens)
	if sum == 0 || sum/tokens > maxChangeBytes {
		t.Errorf("want some bytes, and at most %d", maxChangeBytes)
	}
}

// connections returns the bytes that each open connection from one agent to another's server port has carried, in both directions.
func connections(t *testing.T, from, to *agent) map[string]int64 {
	out := harness.Good(exec.CommandContext(t.Context(), "ss", "-tinpHO", "state", "established", "dst", to.Addr+":8300").Output())(t)
	counters, all := regexp.MustCompile(`bytes_(?:acked|received):(\d+)`), map[string]int64{}
	for line := range strings.Lines(string(out)) {
		if !strings.Contains(line, fmt.Sprintf("pid=%d,", from.Cmd.Process.Pid)) {
			continue
		}
		pair := strings.Join(strings.Fields(line)[2:4], " to ")
		for _, m := range counters.FindAllStringSubmatch(line, -1) {
			all[pair] += harness.Good(strconv.ParseInt(m[1], 10, 64))(t)
		}
	}
	return all
}
