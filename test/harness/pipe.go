package harness

import (
	"os"
	"testing"
)

// ClosedPipe returns the writing end of a pipe whose reader has ended.
func ClosedPipe(t testing.TB) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	Must(t, err)
	Must(t, r.Close())
	t.Cleanup(func() { _ = w.Close() }) // nothing was written
	return w
}
