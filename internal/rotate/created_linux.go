//go:build !portable

package rotate

import (
	"time"

	"golang.org/x/sys/unix"
)

// created returns the time at which a file was created. It reports false if the file system does not record that time.
func created(path string) (time.Time, bool) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &st)
	return time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)), err == nil && st.Mask&unix.STATX_BTIME != 0 && st.Btime.Sec > 0
}
