package judge

import (
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
)

// stacksLimit is the size of the buffer for the stacks of all goroutines, which include those of other seeds.
const stacksLimit = 64 << 20

// inFakeTime calls run in a bubble of package synctest, and returns the stacks of the goroutines that stay blocked after it.
// synctest panics for them, which would end all seeds before the broken promises of this one are reported.
func inFakeTime(t *testing.T, run func(*testing.T)) (left string) {
	var bubble string // as the stacks name it; set when run has returned
	defer func() {
		if bubble == "" {
			return
		}
		if r := recover(); r != nil {
			if left = stacksOf(bubble); left == "" {
				panic(r)
			}
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		run(t)
		own := make([]byte, 256)
		bubble = string(regexp.MustCompile(`synctest bubble \d+\b`).Find(own[:runtime.Stack(own, false)]))
	})
	return ""
}

// stacksOf returns the stacks of the goroutines in a bubble.
func stacksOf(bubble string) string {
	all, inBubble := make([]byte, stacksLimit), regexp.MustCompile(`^goroutine .*`+bubble+`\b`)
	var found []string
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if inBubble.MatchString(stack) {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}
