package hclconf

import (
	"unicode/utf8"

	"github.com/agext/levenshtein"
)

// nearest returns the name closest to key, or "" if none is close enough to be a typo. It allows
// one edit, plus one for every four letters of key, up to three in total.
func nearest(key string, names []string) string {
	best, found := min(3, max(1, len(key)/4+1)), ""
	for _, n := range names {
		if len(key) > utf8.UTFMax*(len(n)+best) {
			continue // too long to be close, and costly to compare
		}
		if d := levenshtein.Distance(key, n, nil); d <= best && d < max(len(n), 1) && (found == "" || d < best) {
			best, found = d, n
		}
	}
	return found
}

// Nearest returns the name closest to key, or "" if none is close enough.
func Nearest(key string, names []string) string { return nearest(key, names) }
