package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"consul.internal/test/harness"
)

// zombies returns the number of zombie children of a process.
func zombies(t *testing.T, parent int) (count int) {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range stats {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
		}
		after := stat[strings.LastIndexByte(string(stat), ')')+1:] // the name may contain spaces and parentheses
		if f := strings.Fields(string(after)); len(f) > 1 && f[0] == "Z" && f[1] == fmt.Sprint(parent) {
			count++
		}
	}
	return count
}

// TestProcessOneReapsOrphans checks that an agent that is process 1 collects orphans of
// scripts, and that checks still get their own exit codes.
func TestProcessOneReapsOrphans(t *testing.T) {
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	probe := exec.Command("/bin/true")
	probe.SysProcAttr = attr
	if err := probe.Run(); errors.Is(err, fs.ErrPermission) {
		harness.Unavailable(t, "PID namespaces need root: %v", err)
	}
	const kinds, each = 3, 5
	config := "enable_script_checks = true\n"
	for i := range kinds * each {
		config += fmt.Sprintf(`check {
  id       = "c%d"
  name     = "leaves orphans"
  interval = "1s"
  args     = ["/bin/sh", "-c", "for i in 1 2 3 4 5; do (/bin/true; /bin/true) & done; echo done; exit %d"]
}
`, i, i%kinds)
	}
	c, _ := startDevAs(t, attr, config)
	if got := c.state(); got != stateReady {
		t.Fatalf("first state %q", got)
	}
	want := []string{"passing", "warning", "critical"}
	harness.Await(t, "each check has its own exit code", func() bool {
		var checks map[string]struct{ Status, Output string }
		if err := json.Unmarshal([]byte(c.get("/v1/agent/checks")), &checks); err != nil {
			t.Fatal(err)
		}
		ran := 0
		for i := range kinds * each {
			got := checks[fmt.Sprintf("c%d", i)]
			if got.Output == "" {
				continue
			}
			ran++
			if got.Output != "done\n" || got.Status != want[i%kinds] {
				t.Fatalf("the check with exit code %d is %s: %q", i%kinds, got.Status, got.Output)
			}
		}
		return ran == kinds*each
	})
	harness.Await(t, "no zombie is left", func() bool { return zombies(t, c.cmd.Process.Pid) == 0 })
	c.signal(syscall.SIGTERM)
	if code := c.wait(); code != 0 {
		t.Errorf("exit code %d after SIGTERM\n%s", code, c.stdout.String())
	}
}
