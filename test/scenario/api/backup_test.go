package api_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/snapfile"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

var backupSize = flag.Int("backup.size", 0, "MB of keys that TestBackup also saves and restores")

const backupValue = 500_000 // bytes; random values, which gzip cannot compress

// TestBackup saves snapshots at the leader, at a follower and at a client agent during
// writes, and restores each in an empty server. It runs in real time, because a large snapshot must fit into the real timeouts.
func TestBackup(t *testing.T) {
	var servers []*lab.Real
	for i := range 3 {
		args := []string{"-server", "-bootstrap-expect=3", fmt.Sprintf("-node=s%d", i), "-data-dir=" + t.TempDir()}
		if i > 0 {
			args = append(args, "-retry-join="+servers[0].Addr)
		}
		servers = append(servers, lab.LaunchAt(t, "WARN", harness.Loopback(t), "", args...))
	}
	harness.Await(t, "a leader", func() bool { return servers[0].Leader() != "" })
	agents := map[string]*lab.Real{"client": lab.LaunchAt(t, "WARN", harness.Loopback(t), "", "-node=c", "-data-dir="+t.TempDir(), "-retry-join="+servers[0].Addr)}
	for _, s := range servers {
		if s.Leader() == s.Addr+":8300" {
			agents["leader"] = s
		} else {
			agents["follower"] = s
		}
	}
	harness.Await(t, "its servers", func() bool { return agents["client"].Leader() != "" })

	want := map[string][32]byte{}
	noise := rand.NewChaCha8([32]byte{1})
	for _, size := range []int{1, harness.Size(0, 10), *backupSize} {
		if size == 0 {
			continue
		}
		for len(want)*backupValue < size*1_000_000 {
			value := make([]byte, backupValue)
			_, _ = noise.Read(value) // never fails
			key := fmt.Sprintf("kept/%04d", len(want))
			if _, err := agents["leader"].Client.KV().Put(&api.KVPair{Key: key, Value: value}, nil); err != nil {
				t.Fatal(err)
			}
			want[key] = sha256.Sum256(value)
		}
		for name, n := range agents {
			for _, query := range []string{"", "?stale"} {
				t.Run(fmt.Sprintf("%d MB/%s%s", size, name, query), func(t *testing.T) {
					stop := writeInBackground(t, agents["leader"].Client)
					archive := save(t, n, query)
					stop()
					checkRestoredKeys(t, archive, want)
				})
			}
		}
	}
}

// writeInBackground writes keys in a loop until stop is called.
func writeInBackground(t *testing.T, c *api.Client) (stop func()) {
	t.Helper()
	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			if _, err := c.KV().Put(&api.KVPair{Key: fmt.Sprint("changed/", i%100), Value: bytes.Repeat([]byte{byte(i)}, 10_000)}, nil); err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop = sync.OnceFunc(func() { close(done); wg.Wait() })
	t.Cleanup(stop) // also if the test fails before it calls stop
	return stop
}

// save downloads a snapshot over plain HTTP, verifies it and returns it.
func save(t *testing.T, n *lab.Real, query string) []byte {
	t.Helper()
	r, err := http.Get("http://" + n.Addr + ":8500/v1/snapshot" + query)
	if err != nil {
		t.Fatal(err)
	}
	archive, err := io.ReadAll(r.Body)
	if err = errors.Join(err, r.Body.Close()); err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("status %d after %d bytes: %v", r.StatusCode, len(archive), err)
	}
	if _, err := snapfile.Verify(bytes.NewReader(archive)); err != nil {
		t.Fatalf("%d bytes: %v", len(archive), err)
	}
	return archive
}

// checkRestoredKeys restores the archive in an empty server and checks the keys below
// kept/ against the hashes in want.
func checkRestoredKeys(t *testing.T, archive []byte, want map[string][32]byte) {
	t.Helper()
	n := lab.StartReal(t, harness.Loopback(t), "-dev", "-log-level=warn")
	if err := n.Client.Snapshot().Restore(nil, bytes.NewReader(archive)); err != nil {
		t.Fatal(err)
	}
	keys, _, err := n.Client.KV().Keys("kept/", "", nil)
	if err != nil || len(keys) != len(want) {
		t.Fatalf("%d keys of %d were restored, %v", len(keys), len(want), err)
	}
	for _, k := range keys {
		pair, _, err := n.Client.KV().Get(k, nil)
		if err != nil || pair == nil || sha256.Sum256(pair.Value) != want[k] {
			t.Fatalf("%s was restored with another value: %v", k, err)
		}
	}
}
