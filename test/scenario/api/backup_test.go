package api_test

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/snapfile"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

var backupSize = flag.Int("backup.size", 0, "MB of keys that TestBackup also saves and restores")

const backupValue = 500_000 // bytes; random values, which gzip cannot compress

// TestBackup saves snapshots at the leader, at a follower and at a client agent during
// writes, and restores each in an empty server.
func TestBackup(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster := lab.NewCluster(t)
		var servers []*lab.Member
		for i := range 3 {
			servers = append(servers, cluster.Launch(fmt.Sprint("s", i), "", "-server", "-bootstrap-expect=3", "-retry-join=s0"))
		}
		client := cluster.Launch("c", "", "-retry-join=s0")
		cluster.Settle()
		leads := slices.IndexFunc(servers, func(s *lab.Member) bool { return s.Store.IsLeader() })
		leader, follower := servers[leads], servers[(leads+1)%len(servers)]
		cluster.Net.SetDefault(memnet.Rule{}) // a snapshot takes no fake time, so only writes without latency can overlap with it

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
				if _, err := leader.Client.KV().Put(&api.KVPair{Key: key, Value: value}, nil); err != nil {
					t.Fatal(err)
				}
				want[key] = sha256.Sum256(value)
			}
			for _, n := range []*lab.Member{leader, follower, client} {
				for _, query := range []string{"", "?stale"} {
					t.Logf("saving %d MB at %s%s; the leader is %s", size, n.Key, query, leader.Key)
					stop := writeInBackground(t, leader.Client)
					archive := save(t, n, query)
					stop()
					checkRestoredKeys(t, cluster, archive, want)
				}
			}
		}
	})
}

// Fake time passes only in the pause between two bursts of writes.
const burstWrites, burstPause = 10, 50 * time.Millisecond

// writeInBackground writes keys in bursts until stop is called.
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
			if (i+1)%burstWrites == 0 {
				time.Sleep(burstPause)
			}
		}
	})
	stop = sync.OnceFunc(func() { close(done); wg.Wait() })
	t.Cleanup(stop) // also if the test fails before it calls stop
	return stop
}

// save downloads a snapshot over plain HTTP, verifies it and returns it.
func save(t *testing.T, n *lab.Member, query string) []byte {
	t.Helper()
	status, body := n.Send("", "GET /v1/snapshot"+query)
	archive := []byte(body)
	if status != http.StatusOK {
		t.Fatalf("got status %d, %.200q; want 200", status, body)
	}
	if _, err := snapfile.Verify(bytes.NewReader(archive)); err != nil {
		t.Fatalf("%d bytes: %v", len(archive), err)
	}
	return archive
}

// checkRestoredKeys restores the archive in an empty server and checks the keys below
// kept/ against the hashes in want.
func checkRestoredKeys(t *testing.T, cluster *lab.Cluster, archive []byte, want map[string][32]byte) {
	t.Helper()
	n := cluster.Launch(fmt.Sprint("empty", len(cluster.Nodes)), "", "-dev")
	defer n.Stop()
	n.AwaitReady()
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
