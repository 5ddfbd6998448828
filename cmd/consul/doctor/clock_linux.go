//go:build !portable

package doctor

import "golang.org/x/sys/unix"

// synced reports whether the kernel considers the clock synchronised. NTP clients set
// that state.
func synced() (bool, error) {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return false, err
	}
	return state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0, nil
}
