package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"consul.internal/test/harness"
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

// run runs a Python script of this folder.
func run(t *testing.T, script string, args ...string) {
	t.Helper()
	harness.Need(t, "python3", "dig")
	out, err := exec.CommandContext(t.Context(), "python3", append([]string{script}, args...)...).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("running %s %v failed: %v", script, args, err)
	}
}

// TestReleases checks that this version opens the data of each earlier release with the
// same answers, that the machines which it has enrolled rejoin, and that it still has each
// command, flag, configuration key, route and metric.
func TestReleases(t *testing.T) {
	harness.Heavy(t)
	bin := harness.Binary(t)
	var surfaces []string
	for _, release := range releases(t) {
		t.Run(release+"/data", func(t *testing.T) { run(t, "released.py", "check", bin, release) })
		if _, err := os.Stat(filepath.Join(release, "enrolled.tar.xz")); err == nil {
			t.Run(release+"/enrolled", func(t *testing.T) { run(t, "enrolled.py", "check", bin, release) })
		}
		surfaces = append(surfaces, filepath.Join(release, "surface.json"))
	}
	// One run checks all releases, because it starts the binary for each key and command.
	t.Run("surface", func(t *testing.T) { run(t, "surface.py", append([]string{"check", bin}, surfaces...)...) })
}
