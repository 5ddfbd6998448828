package memory

import (
	"io/fs"
	"math"
	"strconv"
	"strings"

	"consul.internal/internal/cgroup"
)

// Assumed is the memory of a machine that does not tell its own.
const Assumed = 4 << 30

// Allowed returns the bytes that this process may use: the least of the machine's memory and the limits of the process's cgroups.
// root is the root of the file system.
func Allowed(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	lower := func(text string, unit int64) {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil && n > 0 && n < least/unit { // "max" means no limit
			least = n * unit
		}
	}
	info, _ := fs.ReadFile(root, "proc/meminfo") // only Linux has the file
	if fields := strings.Fields(string(info)); len(fields) >= 2 && fields[0] == "MemTotal:" {
		lower(fields[1], 1<<10)
	} else {
		least = Assumed
	}
	for group := range cgroup.Of(root, "memory") {
		if group.Unified {
			lower(group.Read("memory.max"), 1)
			lower(group.Read("memory.high"), 1)
		} else {
			lower(group.Read("memory.limit_in_bytes"), 1)
		}
	}
	return least
}
