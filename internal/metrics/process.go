package metrics

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// Standard Prometheus process metrics. They have no prefix and appear only in Prometheus output.
const (
	ProcessCPU      = "process_cpu_seconds_total"
	ProcessStart    = "process_start_time_seconds"
	ProcessResident = "process_resident_memory_bytes"
	ProcessVirtual  = "process_virtual_memory_bytes"
	ProcessFiles    = "process_open_fds"
	ProcessMaxFiles = "process_max_fds"
)

// userHZ is the number of clock ticks per second in /proc, on every architecture Go supports.
const userHZ = 100

// process caches the latest process metrics by name.
type process struct {
	now atomic.Pointer[map[string]float64]
}

// look refreshes the process metrics, omitting any that the system does not provide.
func (p *process) look() {
	v := map[string]float64{}
	if text, err := os.ReadFile("/proc/self/stat"); err == nil {
		p.stat(string(text), v)
	}
	if fds, err := os.ReadDir("/proc/self/fd"); err == nil {
		v[ProcessFiles] = float64(len(fds) - 1) // exclude the descriptor opened by ReadDir
	}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		v[ProcessMaxFiles] = float64(limit.Cur)
	}
	p.now.Store(&v)
}

// stat parses the contents of /proc/PID/stat into v. See proc(5).
func (p *process) stat(line string, v map[string]float64) {
	// The program's name is in parentheses and may have any characters.
	fields := strings.Fields(line[strings.LastIndexByte(line, ')')+1:])
	number := func(n int) float64 { // n is the field number in proc(5); fields[0] is field 3, the state
		if n -= 3; n >= len(fields) {
			return 0
		}
		f, err := strconv.ParseFloat(fields[n], 64)
		if err != nil {
			return 0
		}
		return f
	}
	v[ProcessCPU] = (number(14) + number(15)) / userHZ
	v[ProcessVirtual], v[ProcessResident] = number(23), number(24)*float64(os.Getpagesize())
	if boot := bootTime(); boot > 0 {
		v[ProcessStart] = boot + number(22)/userHZ
	}
}

// bootTime returns the machine's boot time in Unix seconds, or 0 if it is unknown.
func bootTime() float64 {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	for line := range bytes.Lines(text) {
		if rest, ok := bytes.CutPrefix(line, []byte("btime ")); ok {
			f, err := strconv.ParseFloat(string(bytes.TrimSpace(rest)), 64)
			if err != nil {
				return 0
			}
			return f
		}
	}
	return 0
}

// write writes the metrics that the filter selects.
func (p *process) write(b *bytes.Buffer, f *Filter) {
	v := p.now.Load()
	if v == nil {
		return
	}
	for _, d := range processDefinitions {
		value, known := (*v)[d.Name]
		if known && f.keeps(d.Name) {
			b.WriteString("# HELP " + d.Name + " " + promHelp(d.Help) + "\n# TYPE " + d.Name + " " + d.Kind + "\n")
			promLine(b, d.Name, "", value)
		}
	}
}

var processDefinitions = []Definition{
	{ProcessCPU, "counter", "s", "", "CPU time used by the agent."},
	{ProcessMaxFiles, "gauge", "files", "", "Limit on the agent's open file descriptors."},
	{ProcessFiles, "gauge", "files", "", "File descriptors that the agent has open."},
	{ProcessResident, "gauge", "bytes", "", "Resident set size of the agent."},
	{ProcessStart, "gauge", "s", "", "When the agent started, as a Unix timestamp."},
	{ProcessVirtual, "gauge", "bytes", "", "Size of the agent's virtual address space."},
}
