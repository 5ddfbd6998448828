package judge

import (
	"strings"
	"testing"
)

func blockForGood() { select {} }

func TestBlockedGoroutinesAreReported(t *testing.T) {
	left := inFakeTime(t, func(*testing.T) { go blockForGood() })
	if !strings.Contains(left, "blockForGood") || strings.Contains(left, "\n\n") {
		t.Errorf("the stacks are %q, want only that of blockForGood", left)
	}
	if left := inFakeTime(t, func(*testing.T) {}); left != "" {
		t.Errorf("the next run has left %q", left)
	}
}
