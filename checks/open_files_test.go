package checks

import "testing"

func TestChecksLeaveFilesForListeners(t *testing.T) {
	for files, want := range map[int][2]int{64: {16, 4}, 256: {64, 16}, 1024: {448, 112}, 4096: {512, 256}, 65536: {8192, 512}} {
		if probes, scripts := concurrentRuns(files); probes != want[0] || scripts != want[1] {
			t.Errorf("concurrentRuns(%d) = %d, %d; want %v", files, probes, scripts, want)
		}
	}
}
