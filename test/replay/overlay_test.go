package replay

import (
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

func installed(t *testing.T) Overlay {
	t.Helper()
	overlay, err := For(t.Context(), "go")
	if err != nil {
		harness.Unavailable(t, "%v", err)
	}
	return overlay
}

// TestEditsFit makes the overlay for the installed release of Go, and parses its files.
func TestEditsFit(t *testing.T) {
	for path, text := range installed(t) {
		if _, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution); err != nil {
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
	harness.Long(t, "compiles the standard library again")
	dir := t.TempDir()
	overlay, err := installed(t).Write(dir)
	if err != nil {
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
	output("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program, "./testdata/chance")
	hashes, races := map[string]bool{}, 0
	for seed := range 8 {
		first := output(program, fmt.Sprint("-seed=", seed))
		for i := range 4 {
			if again := output(program, fmt.Sprint("-seed=", seed), fmt.Sprint("-noise=", i)); again != first {
				t.Fatalf("seed %d gave %q and %q", seed, first, again)
			}
		}
		hashes[first] = true
		races += strings.Count(first, "lost an update")
	}
	if len(hashes) != 8 || races == 0 {
		t.Errorf("eight seeds gave %d results, and %d of them met the race", len(hashes), races)
	}
}
