//go:build !portable

package cpu

import (
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"consul.internal/internal/cgroup"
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

// withinQuota lowers cores to the quota of the process's cgroup and of those above it, rounded up.
func withinQuota(root fs.FS, cores int) int {
	for group := range cgroup.Of(root, "cpu") {
		var quota, period string
		if group.Unified {
			quota, period, _ = strings.Cut(group.Read("cpu.max"), " ")
		} else {
			quota, period = group.Read("cpu.cfs_quota_us"), group.Read("cpu.cfs_period_us")
		}
		q, _ := strconv.Atoi(quota) // "max" and -1 mean no limit
		if p, _ := strconv.Atoi(period); q > 0 && p > 0 {
			cores = min(cores, (q+p-1)/p)
		}
	}
	return cores
}
