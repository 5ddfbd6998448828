package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPathsInArchitecture checks that the files which ARCHITECTURE.md and the pages on the design name exist.
func TestPathsInArchitecture(t *testing.T) {
	const root = "../.."
	var files []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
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
	fileName := regexp.MustCompile("`([\\w/-]+\\.(?:go|hcl|yaml|sh))`")
	for _, page := range []string{
		"ARCHITECTURE.md", "docs/internals/access-control.md", "docs/internals/code-map.md", "docs/internals/enrolment.md",
		"docs/internals/flows.md", "docs/internals/guarantees.md", "docs/internals/libraries.md",
	} {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		named := fileName.FindAllStringSubmatch(string(text), -1)
		if len(named) < 3 {
			t.Errorf("found %d files in %s, want at least 3", len(named), page)
		}
		for _, m := range named {
			if !strings.Contains(all, "/"+m[1]+"\n") {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
		}
	}
}
