//go:build !portable

package cpu

import (
	"io/fs"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// machineCores returns the cores in the process's affinity mask, or its CPU quota if that is less.
func machineCores() int {
	cores := runtime.NumCPU()
	var mask unix.CPUSet
	if unix.SchedGetaffinity(os.Getpid(), &mask) == nil {
		cores = mask.Count()
	}
	return max(1, withinQuota(os.DirFS("/"), cores))
}

// withinQuota lowers cores to the quota of the process's cgroup and of those above it, rounded up. It reads both versions of
// cgroups at their usual mount points. A container may see only its own cgroup there, at the top.
func withinQuota(root fs.FS, cores int) int {
	read := func(parts ...string) string {
		text, _ := fs.ReadFile(root, path.Join(parts...)) // a missing file sets no limit
		return strings.TrimSpace(string(text))
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		for group := path.Clean("/" + fields[2]); ; group = path.Dir(group) {
			var quota, period string
			if fields[1] == "" {
				quota, period, _ = strings.Cut(read("sys/fs/cgroup", group, "cpu.max"), " ")
			} else if slices.Contains(strings.Split(fields[1], ","), "cpu") {
				quota, period = read("sys/fs/cgroup/cpu", group, "cpu.cfs_quota_us"), read("sys/fs/cgroup/cpu", group, "cpu.cfs_period_us")
			}
			q, _ := strconv.Atoi(quota) // "max" and -1 mean no limit
			if p, _ := strconv.Atoi(period); q > 0 && p > 0 {
				cores = min(cores, (q+p-1)/p)
			}
			if group == "/" {
				break
			}
		}
	}
	return cores
}
