package lab

import (
	"os"

	"golang.org/x/sys/unix"
)

// readOnDemand turns readahead off. ext4 reports the cached pages of a preallocated file as data, so each read would bring the next one.
func readOnDemand(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) }
