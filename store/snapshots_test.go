package store

import (
	"path/filepath"
	"testing"

	"consul.internal/test/harness"
)

// TestTakeSnapshots checks that half of raft_snapshot_threshold, which is not enough for raft,
// triggers a snapshot.
func TestTakeSnapshots(t *testing.T) {
	dir := t.TempDir()
	cfg := testConfig(dir)
	cfg.SnapshotThreshold, cfg.SnapshotInterval = 200, snapshotsPerInterval*minSnapshotPause
	s := open(t, cfg)
	ready(t, s)
	for n := range 50 {
		register(t, s, n)
	}
	taken := func() []string {
		paths, err := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*.snap"))
		if err != nil {
			t.Fatal(err)
		}
		return paths
	}
	if got := taken(); len(got) > 0 {
		t.Errorf("snapshots after some 50 entries: %v", got)
	}
	for n := range 60 {
		register(t, s, n+50)
	}
	harness.Await(t, "a snapshot", func() bool { return len(taken()) > 0 })
}
