package rotate

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// TestPruneKeepsOtherFiles checks that only the file's own rotated copies are deleted.
func TestPruneKeepsOtherFiles(t *testing.T) {
	dir := t.TempDir()
	kept := map[string]bool{"audit-2.log": true, "audit-2-1700000000000000000.log": true, "audit-20240101.log": true, "audit-1700000000000000000.log": false}
	for name := range kept {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := Open(Config{Path: filepath.Join(dir, "audit.log"), MaxBytes: 1, Keep: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for range 2 {
		if _, err := f.Write([]byte("line\n")); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range kept {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
			t.Errorf("%s: exists = %t, want %t", name, err == nil, want)
		}
	}
}

// writeLine opens the file of cfg, writes a line and closes it.
func writeLine(t *testing.T, cfg Config, line string) {
	t.Helper()
	f, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write([]byte(line)); err != nil {
		t.Fatal(err)
	}
}

func wantContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s contains %q, %v; want %q", filepath.Base(path), got, err, want)
	}
}

func TestAgeSurvivesRestart(t *testing.T) {
	cfg := Config{Path: filepath.Join(t.TempDir(), "a.log"), MaxAge: 24 * time.Hour}
	writeLine(t, cfg, "1")
	info, err := os.Stat(cfg.Path)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(info.ModTime().Add(20 * time.Hour)))
		writeLine(t, cfg, "2")
		wantContent(t, cfg.Path, "12")
		if _, known := created(cfg.Path); known {
			if err := os.Chtimes(cfg.Path, time.Now(), time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Hour)
		writeLine(t, cfg, "3")
		wantContent(t, cfg.Path, "3")
	})
}

// TestMovedFile does what logrotate does, with its option create and without it.
func TestMovedFile(t *testing.T) {
	for _, create := range []bool{true, false} {
		path := filepath.Join(t.TempDir(), "a.log")
		f, err := Open(Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		_, before := f.Write([]byte("before"))
		if err := errors.Join(before, os.Rename(path, path+".1")); err != nil {
			t.Fatal(err)
		}
		if create {
			writeLine(t, Config{Path: path}, "")
		}
		if _, err := f.Write([]byte("after")); err != nil {
			t.Fatal(err)
		}
		wantContent(t, path+".1", "before")
		wantContent(t, path, "after")
	}
}
