//go:build !linux

package boottime

import "time"

func suspendCounter() func() time.Duration { return func() time.Duration { return 0 } }
