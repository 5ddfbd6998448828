package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/model/backup"
	"consul.internal/test/harness"
)

// TestBackupOutlivesDataDirectory checks that an emptied server keeps its former archives, and gets its data back from one.
func TestBackupOutlivesDataDirectory(t *testing.T) {
	a := &harness.Agent{Dir: t.TempDir()}
	args := []string{"-server", "-bootstrap-expect=1", "-data-dir=data", "-hcl", `snapshots { interval = "1s" retain = 1 }`}
	var list backup.List
	// awaitArchive waits until the newest archive is not the one of the latest list.
	awaitArchive := func() {
		before := list.Archives
		harness.Eventually(t, "a new archive", func(context.Context) error {
			list = backup.List{}
			code, out, errs := commandtest.Run(t, commands(), "snapshot", "list", "-format=json", "-http-addr="+a.Addr+":8500")
			err := json.Unmarshal([]byte(out), &list)
			if err != nil || len(list.Archives) == 0 || slices.Contains(before, list.Archives[0]) {
				return fmt.Errorf("exit %d: %s%s", code, out, errs)
			}
			return nil
		})
	}
	a.Start(t, args...)
	a.AwaitLeader(t)
	if _, err := a.Call(t.Context(), http.MethodPut, "/v1/kv/color", "green"); err != nil {
		t.Fatal(err)
	}
	for range 3 { // the first may be older than the key, and the second may have been begun before it
		awaitArchive()
	}
	former := list.Cluster
	a.Kill(t)
	if err := os.RemoveAll(filepath.Join(a.Dir, "data")); err != nil {
		t.Fatal(err)
	}
	a.Start(t, args...)
	a.AwaitLeader(t)
	for range 3 {
		awaitArchive()
	}
	i := slices.IndexFunc(list.Archives, func(f backup.Archive) bool { return f.Cluster == former })
	if i < 0 || list.Cluster == former {
		t.Fatalf("no archive of the former cluster %s: %+v", former, list)
	}
	code, _, errs := commandtest.Run(t, commands(), "snapshot", "restore", "-no-backup", "-http-addr="+a.Addr+":8500", list.Archives[i].File)
	if got, err := a.Call(t.Context(), http.MethodGet, "/v1/kv/color?raw", ""); code != 0 || got != "green" {
		t.Errorf("exit %d, %s; the key is %q, %v", code, errs, got, err)
	}
}
