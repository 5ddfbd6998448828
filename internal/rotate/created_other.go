//go:build !linux || portable

package rotate

import "time"

// created reports false, because only Linux is asked for the time at which a file was created.
func created(string) (time.Time, bool) { return time.Time{}, false }
