package lab

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/test/harness"
)

// ScheduleVariable is the environment variable in which "make stress" passes the seed of a schedule.
const ScheduleVariable = "LAB_SCHEDULE"

// Bubble runs test in fake time. After a failure it prints the command that searches for a schedule with that failure.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	text := os.Getenv(ScheduleVariable)
	if text != "" {
		dir := Seed(t, harness.Good(strconv.ParseUint(text, 10, 64))(t))
		t.Setenv("GOTMPDIR", dir) // for t.TempDir
	}
	defer func() {
		if t.Failed() && text == "" {
			name, _, _ := strings.Cut(t.Name(), "/")
			t.Logf("to run this test under many schedules:\n\tmake stress PACKAGES=%s RUN=%s", ownPackage(), name)
		}
	}()
	synctest.Test(t, test)
}

// ownPackage returns the directory of the package whose tests this process runs.
func ownPackage() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "./test/scenario/..."
	}
	return "." + strings.TrimSuffix(strings.TrimPrefix(info.Path, info.Main.Path), ".test")
}
