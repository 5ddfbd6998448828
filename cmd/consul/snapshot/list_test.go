package snapshot

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestList(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/agent/snapshots": `{"Node": "n1", "Cluster": "aa", "Problem": "the disk is full", "Archives": [
		{"File": "/b/new.snap", "Time": "2000-01-03T00:00:00Z", "Size": 1025, "Cluster": "aa", "Index": 9},
		{"File": "/b/bad.snap", "Time": "2000-01-02T00:00:00Z", "Size": 1, "Cluster": "aa", "Damage": "too short"},
		{"File": "/b/old.snap", "Time": "2000-01-01T00:00:00Z", "Size": 1, "Cluster": "bb", "Index": 7}]}`})
	code, out, errs := commandtest.Run(t, Commands(), "snapshot", "list")
	const want = "File Saved Index Size Status /b/new.snap 2000-01-03T00:00:00Z 9 2 KiB ok " +
		"/b/bad.snap 2000-01-02T00:00:00Z - 1 KiB damaged: too short /b/old.snap 2000-01-01T00:00:00Z 7 1 KiB other cluster"
	if code != 0 || strings.Join(strings.Fields(out), " ") != want {
		t.Errorf("exit %d:\n%s", code, out)
	}
	for _, text := range []string{"on n1: sudo -E consul snapshot restore", "automatic backups are off", "Warning: the disk is full"} {
		if !strings.Contains(errs, text) {
			t.Errorf("%q is not in\n%s", text, errs)
		}
	}
}

func TestListInEmptiedSite(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/agent/snapshots": `{"Node": "n1", "Cluster": "aa", "Enabled": true, "Archives": [
		{"File": "/b/empty.snap", "Node": "n1", "Cluster": "aa", "Index": 9},
		{"File": "/b/good.snap", "Node": "n1", "Cluster": "bb", "Index": 700},
		{"File": "/b/older.snap", "Node": "n2", "Cluster": "bb", "Index": 600},
		{"File": "/b/foreign.snap", "Node": "n9", "Cluster": "cc", "Index": 5}]}`})
	_, out, errs := commandtest.Run(t, Commands(), "snapshot", "list")
	all := strings.Join(strings.Fields(out+errs), " ")
	for _, want := range []string{
		"9 0 KiB ok, new cluster", "700 0 KiB ok, former cluster", "600 0 KiB ok, former cluster", "5 0 KiB other cluster",
		"newest archive of the former cluster is /b/good.snap",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("consul snapshot list lacks %q:\n%s%s", want, out, errs)
		}
	}
}
