package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestReleaseWarnsOfOldGo runs release.sh up to its first build, which the stub of Go refuses.
func TestReleaseWarnsOfOldGo(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"git": "", "consul": "echo Consul v1", "go": `[ "$1" = env ] && echo "$USED"`} {
		harness.Must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o700))
	}
	for used, want := range map[string]bool{"go1.27.0": true, "go1.27.4": true, "go1.100.0": false} {
		cmd := exec.Command("./release.sh", filepath.Join(dir, "consul"), dir)
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "USED=" + used}
		out, _ := cmd.CombinedOutput()
		warned := strings.Contains(string(out), "warning: "+used+" lacks")
		if warned != want || !strings.Contains(string(out), "building with "+used) {
			t.Errorf("release.sh with %s printed %q; want the version, and a warning: %v", used, out, want)
		}
	}
}
