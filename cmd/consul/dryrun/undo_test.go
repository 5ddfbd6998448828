package dryrun_test

import (
	"slices"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestUndoAtATerminalAsksForOnePreview(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{"/v1/undo/dc1:7": `{"ID":"dc1:7","Notes":["A key is lost."]}`})
	for line, write := range map[string]string{"undo dc1:7": "skip-preview=true ", "undo -format=json dc1:7": "skip-preview=false "} {
		*seen = nil
		(&site{t: t}).answer("yes", 0, line, "A key is lost.")
		if want := []string{"PUT /v1/undo/dc1:7?dry-run=true ", "PUT /v1/undo/dc1:7?" + write}; !slices.Equal(*seen, want) {
			t.Errorf("%s sends %q, want %q", line, *seen, want)
		}
	}
}
