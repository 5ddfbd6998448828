//go:build !portable

package cpu

import (
	"testing"
	"testing/fstest"
)

func TestWithinQuota(t *testing.T) {
	const own, top = "proc/self/cgroup", "sys/fs/cgroup/"
	for name, c := range map[string]struct {
		files map[string]string
		want  int
	}{
		"no cgroups":      {nil, 8},
		"no limit":        {map[string]string{own: "0::/a\n", top + "a/cpu.max": "max 100000\n"}, 8},
		"a fraction":      {map[string]string{own: "0::/a\n", top + "a/cpu.max": "150000 100000\n"}, 2},
		"above the cores": {map[string]string{own: "0::/a\n", top + "a/cpu.max": "1600000 100000\n"}, 8},
		"a slice":         {map[string]string{own: "0::/a/b\n", top + "a/cpu.max": "50000 100000\n", top + "a/b/cpu.max": "max 100000\n"}, 1},
		"a container":     {map[string]string{own: "0::/\n", top + "cpu.max": "300000 100000\n"}, 3},
		"version 1 in a container": {map[string]string{
			own: "3:cpuset:/x\n2:cpu,cpuacct:/docker/x\n", top + "cpu/cpu.cfs_quota_us": "200000\n", top + "cpu/cpu.cfs_period_us": "100000\n",
		}, 2},
		"version 1 without a limit": {map[string]string{
			own: "2:cpu:/\n", top + "cpu/cpu.cfs_quota_us": "-1\n", top + "cpu/cpu.cfs_period_us": "100000\n",
		}, 8},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := withinQuota(root, 8); got != c.want {
			t.Errorf("%s: withinQuota(8) = %d, want %d", name, got, c.want)
		}
	}
}
