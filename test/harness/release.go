package harness

import (
	"os/exec"
	"regexp"
	"strconv"
	"testing"
)

// Release returns the release of a binary, such as 4 for 0.4.0. It returns 0 for the releases before 0.3.0, which print no number.
func Release(t *testing.T, binary string) int {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), binary, "version").Output()
	if err != nil {
		t.Fatalf("%s version: %v", binary, err)
	}
	found := regexp.MustCompile(`\+0\.(\d+)\.`).FindSubmatch(out)
	if found == nil {
		return 0
	}
	release, err := strconv.Atoi(string(found[1]))
	if err != nil {
		t.Fatalf("%s version printed %q: %v", binary, out, err)
	}
	return release
}
