package configs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// TestChanges checks that WatchFiles reports a changed, a removed and a new file once
// each, after the file has stopped changing.
func TestChanges(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "a.hcl")
	put := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put(file, "1")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		out := make(chan struct{}, 8)
		go WatchFiles(ctx, []string{dir}, out)
		step := func(what string, want int) {
			t.Helper()
			time.Sleep(3 * watchInterval)
			synctest.Wait()
			if got := len(out); got != want {
				t.Errorf("%s: %d notifications, want %d", what, got, want)
			}
			for len(out) > 0 {
				<-out
			}
		}
		step("nothing", 0)
		put(file, "22")
		step("another size", 1)
		put(filepath.Join(dir, "b.hcl"), "1")
		step("a new file", 1)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		step("a removed file", 1)
		step("nothing more", 0)

		store := t.TempDir()
		build := func(name, text string) {
			put(filepath.Join(store, name), text)
			if err := os.Chtimes(filepath.Join(store, name), time.Unix(1, 0), time.Unix(1, 0)); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"80", "81"} {
			build(name, name)
			link := filepath.Join(store, "link")
			if err := errors.Join(os.Symlink(filepath.Join(store, name), link), os.Rename(link, file)); err != nil {
				t.Fatal(err)
			}
			step("a link to a file of the same size and time", 1)
		}
		put(filepath.Join(dir, ".#a.hcl"), "lock")
		step("a lock file", 0)
	})
}
