//go:build linux

package rig

import (
	"testing"

	"consul.internal/test/harness"
	"go.uber.org/zap/zaptest"
)

// ForTest opens a rig that is closed when the test ends, or calls harness.Unavailable if the rig
// cannot run on this machine. If the test fails, the tail of each process's output is logged.
func ForTest(t testing.TB, cfg Config) *Rig {
	t.Helper()
	if err := Available(); err != nil {
		harness.Unavailable(t, "%v", err)
	}
	r, err := New(cfg, zaptest.NewLogger(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, h := range r.Hosts() {
				for _, p := range h.Processes() {
					t.Logf("%s: %s:\n%s", h.Name(), p, p.Tail(maxTail))
				}
			}
		}
		if err := r.Close(); err != nil {
			t.Errorf("closing the rig: %v", err)
		}
	})
	return r
}
