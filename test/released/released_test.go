package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// releases returns the folders of this package. There is one for each release that
// changed the stored data or added a feature.
func releases(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("*/answers.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no releases: %v", err)
	}
	for i, f := range files {
		files[i] = filepath.Dir(f)
	}
	return files
}

// run runs a Python script of this folder. Without the tools that the script needs the
// test fails in CI and is skipped on other machines.
func run(t *testing.T, script string, args ...string) {
	t.Helper()
	for _, tool := range []string{"python3", "dig"} {
		if _, err := exec.LookPath(tool); err != nil {
			if os.Getenv("CI") != "" {
				t.Fatal(err)
			}
			t.Skip(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), "python3", append([]string{script}, args...)...).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("%s %v: %v", script, args, err)
	}
}

// TestReleases checks that this version opens the data of each earlier release with the
// same answers, and that it still has each command, flag, configuration key, route and
// metric.
func TestReleases(t *testing.T) {
	bin := filepath.Join(t.TempDir(), "consul")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "consul.internal/cmd/consul").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, release := range releases(t) {
		t.Run(release+"/data", func(t *testing.T) { run(t, "released.py", "check", bin, release) })
		t.Run(release+"/surface", func(t *testing.T) { run(t, "surface.py", "check", bin, filepath.Join(release, "surface.json")) })
	}
}
