package rotate

import (
	"os"
	"path/filepath"
	"testing"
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
