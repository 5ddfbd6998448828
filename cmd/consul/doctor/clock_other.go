//go:build !linux || portable

package doctor

import "consul.internal/internal/platform"

func synced() (bool, error) { return false, platform.NeedsLinux("the check of the clock") }
