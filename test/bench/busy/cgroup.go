//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// quotaFiles says where a version of cgroups keeps the CPU controller, and how it spells a quota of one core.
type quotaFiles struct {
	root, file, oneCore string
}

func findQuotaFiles() quotaFiles {
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		return quotaFiles{"/sys/fs/cgroup", "cpu.max", "100000 100000"}
	}
	return quotaFiles{"/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "100000"} // The default period is 100,000 µs.
}

// cgroupOf returns the folder of a side's cgroup. The name of the work folder keeps concurrent runs apart.
func cgroupOf(workDir string, s side) string {
	return filepath.Join(findQuotaFiles().root, filepath.Base(workDir)+"-"+string(s))
}

// underQuota creates a cgroup with a quota of one core, and returns a prefix that starts a command in it. The command must be
// there from its start, because Go's runtime then reads the quota.
func underQuota(cgroup string) ([]string, error) {
	files := findQuotaFiles()
	err := os.MkdirAll(cgroup, 0o755)
	if err == nil {
		err = os.WriteFile(filepath.Join(cgroup, files.file), []byte(files.oneCore), 0o644)
	}
	if err != nil {
		return nil, fmt.Errorf("could not set a CPU quota; enable the cpu controller below %s, or omit the setting: %w", files.root, err)
	}
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(cgroup, "cgroup.procs")}, nil
}

// removeCgroups removes the cgroups of a run. It retries, because a cgroup is busy until its killed processes have ended.
func removeCgroups(workDir string) {
	for _, s := range []side{current, former} {
		err := retry(5*time.Second, func(context.Context) error {
			if err := os.Remove(cgroupOf(workDir, s)); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		})
		if err != nil {
			fmt.Fprintln(os.Stderr, "busy:", err)
		}
	}
}
