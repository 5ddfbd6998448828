package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPathsInArchitecture checks that the files which ARCHITECTURE.md names exist.
func TestPathsInArchitecture(t *testing.T) {
	const root = "../.."
	text, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == ".git" || path == filepath.Join(root, "build")) {
			return filepath.SkipDir
		}
		files = append(files, strings.TrimPrefix(filepath.ToSlash(path), root))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(files, "\n") + "\n"
	named := regexp.MustCompile("`([\\w/-]+\\.(?:go|hcl|yaml|sh))`").FindAllStringSubmatch(string(text), -1)
	if len(named) < 20 {
		t.Fatalf("found only %d files in ARCHITECTURE.md", len(named))
	}
	for _, m := range named {
		if !strings.Contains(all, "/"+m[1]+"\n") {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", m[1])
		}
	}
}
