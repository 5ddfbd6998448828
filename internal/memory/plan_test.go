package memory

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestAllowed(t *testing.T) {
	const machine = "MemTotal:        2097152 kB\nMemFree: 1 kB\n"
	for name, tc := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no files":  {nil, Assumed},
		"no cgroup": {map[string]string{"proc/meminfo": machine}, 2 << 30},
		"limit of a parent": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "0::/a/b\n",
			"sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "134217728\n",
		}, 128 << 20},
		"MemoryHigh": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "0::/\n",
			"sys/fs/cgroup/memory.max": "268435456\n", "sys/fs/cgroup/memory.high": "134217728\n",
		}, 128 << 20},
		"version 1 in a container": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "4:cpu:/x\n3:memory:/docker/x\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "134217728\n",
		}, 128 << 20},
		"version 1 without a limit": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "3:memory:/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 2 << 30},
	} {
		root := fstest.MapFS{}
		for path, text := range tc.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := Allowed(root); got != tc.want {
			t.Errorf("%s: Allowed = %d, want %d", name, got, tc.want)
		}
	}
}

func TestPlanFitsItsLimit(t *testing.T) {
	for _, limit := range []Limit{LimitFor(1), LimitFor(128 << 20), LimitFor(1 << 30), LimitFor(8 << 30), math.MaxInt64} {
		for _, server := range []bool{false, true} {
			p := limit.Plan(server)
			sum := int64(0)
			for _, part := range []int{p.Names, p.FullCopies, p.PackedAnswers, p.CachedReplies, p.Tokens, p.Replies} {
				if part < 1<<20 {
					t.Errorf("Limit(%d).Plan(%t) = %+v, want at least 1 MiB for each part", limit, server, p)
				}
				sum += int64(part)
			}
			if sum > int64(limit) {
				t.Errorf("Limit(%d).Plan(%t) = %+v, which is more than the limit", limit, server, p)
			}
		}
	}
}
