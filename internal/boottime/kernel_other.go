//go:build !linux || portable

package boottime

import "time"

func suspendCounter() func() time.Duration { return func() time.Duration { return 0 } }
