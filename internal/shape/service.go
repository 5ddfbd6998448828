package shape

import "consul.internal/internal/fault"

const (
	// maxCopied limits what the checks of one registration copy from their service and node, in bytes.
	maxCopied = 4 << 20
	// perText is the overhead in bytes that is counted for each copied string.
	perText = 8
)

// Checks returns an error if a registration's checks would use too much memory. Each check carries its own copy of tags and names.
func Checks(checks int, tags []string, names ...string) error {
	size := 0
	for _, texts := range [][]string{tags, names} {
		for _, text := range texts {
			size += len(text) + perText
		}
	}
	if checks > 1 && size > maxCopied/checks {
		return fault.Newf(fault.Invalid,
			"each of the %d checks repeats %d bytes of tags and names, and at most %d bytes are allowed in all; "+
				"use fewer tags or checks", checks, size, maxCopied)
	}
	return nil
}
