package catalog

import (
	"strings"
	"unicode"
)

// Fold converts ASCII letters to lower case. Names in the catalog are compared in this form,
// like labels in DNS (RFC 4343).
func Fold(s string) string {
	for i := range len(s) {
		if c := s[i]; 'A' <= c && c <= 'Z' {
			b := []byte(s)
			for j := i; j < len(b); j++ {
				if 'A' <= b[j] && b[j] <= 'Z' {
					b[j] += 'a' - 'A'
				}
			}
			return string(b)
		}
	}
	return s
}

// EqualFold reports whether two names are equal, ignoring ASCII case.
func EqualFold(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		x, y := a[i], b[i]
		if x == y {
			continue
		}
		if 'A' <= x && x <= 'Z' {
			x += 'a' - 'A'
		}
		if 'A' <= y && y <= 'Z' {
			y += 'a' - 'A'
		}
		if x != y {
			return false
		}
	}
	return true
}

// CompareFold compares two names lexically, ignoring ASCII case.
func CompareFold(a, b string) int {
	for i := range min(len(a), len(b)) {
		x, y := a[i], b[i]
		if x == y {
			continue
		}
		if 'A' <= x && x <= 'Z' {
			x += 'a' - 'A'
		}
		if 'A' <= y && y <= 'Z' {
			y += 'a' - 'A'
		}
		if x != y {
			return int(x) - int(y)
		}
	}
	return len(a) - len(b)
}

// MaxDomain is the maximum length of an agent's domain. A longer one leaves no room for names below it.
const MaxDomain = 128

// ValidDNSLabel reports whether s is a valid label of a host name (RFC 952, RFC 1123): 1 to 63
// letters, digits and hyphens, without a hyphen at either end. The catalog accepts other names
// too, but some clients refuse to look them up.
func ValidDNSLabel(s string) bool {
	if len(s) == 0 || len(s) > 63 || s[0] == '-' || s[len(s)-1] == '-' {
		return false
	}
	for i := range len(s) {
		c := s[i]
		if !(('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '-') {
			return false
		}
	}
	return true
}

// ValidDNSName reports whether all labels of s are valid, as in the tag "v1.blue".
func ValidDNSName(s string) bool {
	for label := range strings.SplitSeq(s, ".") {
		if !ValidDNSLabel(label) {
			return false
		}
	}
	return true
}

// Resolvable reports whether the usual resolvers accept s in a name. Unlike a host name, it may have underscores.
func Resolvable(s string) bool { return ValidDNSName(strings.ReplaceAll(s, "_", "x")) }

// Printable reports whether name is free of control characters, which could be used to forge lines
// in logs or terminals.
func Printable(name string) bool { return !strings.ContainsFunc(name, unicode.IsControl) }
