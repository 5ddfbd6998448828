package main

import (
	"go/parser"
	"go/token"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestEditsFit writes the overlay for the installed release of Go, and parses its files. It compiles nothing, so CI runs it.
func TestEditsFit(t *testing.T) {
	dir := t.TempDir()
	if err := run([]string{dir}); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.go.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the overlay has the files %v: %v", files, err)
	}
	for _, file := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution); err != nil {
			t.Errorf("an edit has broken the syntax: %v", err)
		}
	}
}

func TestMisfit(t *testing.T) {
	src := t.TempDir()
	if err := os.Mkdir(filepath.Join(src, "runtime"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(src, "runtime/select.go"), []byte("package runtime\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for installed, want := range map[string]string{
		"go1.99.1":     "written for " + release,
		release + ".1": `runtime/select.go has "cheaprandn(uint32(norder + 1))" 0 times instead of 1`,
	} {
		if _, err := edited(installed, src); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", installed, err, want)
		}
	}
}

// TestSeedDecides runs testdata/chance with the overlay.
func TestSeedDecides(t *testing.T) {
	const why = "compiles the standard library again"
	harness.NotInCI(t, why)
	harness.Long(t, why)
	if version.Lang(runtime.Version()) != release {
		t.Skipf("the overlay was written for %s", release)
	}
	dir := t.TempDir()
	if err := run([]string{dir}); err != nil {
		t.Fatal(err)
	}
	output := func(name string, args ...string) string {
		out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("running %s failed: %v\n%s", name, err, out)
		}
		return string(out)
	}
	program := filepath.Join(dir, "chance")
	output("go", "test", "-c", "-vet=off", "-overlay", filepath.Join(dir, "overlay.json"), "-o", program, "./testdata/chance")
	first := output(program, "-seed=1")
	for range 20 {
		if again := output(program, "-seed=1"); again != first {
			t.Fatalf("one seed gave %q and %q", first, again)
		}
	}
	if output(program, "-seed=2") == first {
		t.Errorf("two seeds gave %q", first)
	}
}
