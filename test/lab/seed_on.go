//go:build replay

package lab

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"
	"testing/cryptotest"
)

// diskDescriptor is a file descriptor that a test has not used when it begins.
const diskDescriptor = 1000

// Seed makes all chance in the next bubble a function of schedule. It returns an empty directory for the disks. The path of a disk
// travels in messages, so that directory has the same path in every run.
func Seed(t *testing.T, schedule uint64) (dir string) {
	disks, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer disks.Close()
	if err := syscall.Dup3(int(disks.Fd()), diskDescriptor, syscall.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	cryptotest.SetGlobalRandom(t, schedule)
	runtime.Replay(schedule)
	return fmt.Sprint("/proc/self/fd/", diskDescriptor)
}

// Collect collects garbage after Seed, which otherwise happens only when fake time passes. All other goroutines must be blocked.
func Collect() { runtime.ReplayCollect() }
