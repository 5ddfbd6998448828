package machine

import (
	"io/fs"
	"strconv"
	"strings"
)

// Times is the CPU time since boot, in the units of proc_stat(5).
type Times struct{ User, System, Idle, Wait, All float64 }

// ProcessorTimes returns each CPU's times, keyed by name (such as "cpu0"). The map is empty if
// /proc/stat cannot be read.
func ProcessorTimes(root fs.FS) map[string]Times {
	out := map[string]Times{}
	text, err := fs.ReadFile(root, "proc/stat")
	if err != nil {
		return out
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		// Skip the "cpu" line, which is the total across all CPUs.
		if len(f) < 8 || !strings.HasPrefix(f[0], "cpu") || f[0] == "cpu" {
			continue
		}
		var v [7]float64 // user, nice, system, idle, iowait, irq, softirq
		t := Times{}
		for i := range v {
			n, err := strconv.ParseFloat(f[i+1], 64)
			if err != nil {
				return map[string]Times{}
			}
			v[i] = n
			t.All += n
		}
		t.User, t.System, t.Idle, t.Wait = v[0]+v[1], v[2]+v[5]+v[6], v[3], v[4]
		out[f[0]] = t
	}
	return out
}

// Since returns the CPU time accumulated between an earlier sample and t.
func (t Times) Since(before Times) Times {
	return Times{t.User - before.User, t.System - before.System, t.Idle - before.Idle, t.Wait - before.Wait, t.All - before.All}
}

// Shares returns the percentage of time spent in each CPU state. The "total" entry covers every
// state except idle and iowait.
func (t Times) Shares() map[string]float64 {
	if t.All <= 0 {
		return nil
	}
	share := func(v float64) float64 { return 100 * max(v, 0) / t.All }
	return map[string]float64{
		"user": share(t.User), "system": share(t.System), "idle": share(t.Idle),
		"iowait": share(t.Wait), "total": share(t.All - t.Idle - t.Wait),
	}
}
