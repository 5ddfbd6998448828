package ui

import "testing"

func TestPlainText(t *testing.T) {
	for output, want := range map[string]string{
		"\x1b[1;31mFAIL\x1b[0m: [1m stays\n":           "FAIL: [1m stays",
		"\x1b]0;title\aa\x1b]8;;http://x\x1b\\b\x1b(B": "ab",
		"cut\x1b[3":   "cut",
		"cut\x1b]0;t": "cut",
		"\x1b":        "",
	} {
		if got := plainText(output); got != want {
			t.Errorf("%q: %q, want %q", output, got, want)
		}
	}
}
