package history

import (
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestUndoShowsItsEffectFirst(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{
		"/v1/undo/dc1:7": `{"ID":"dc1:7","Differences":[{"Field":"Split","Before":["a\u001b"],"After":["b"]}],"Notes":["A key is lost."]}`,
	})
	for flag, want := range map[string][]string{
		"-dry-run":        {"PUT /v1/undo/dc1:7?dry-run=true "},
		"-datacenter=dc2": {"PUT /v1/undo/dc1:7?dc=dc2&dry-run=true ", "PUT /v1/undo/dc1:7?dc=dc2&dry-run=false "},
	} {
		*seen = nil
		code, out, errs := commandtest.Run(t, Commands(), "undo", flag, "dc1:7")
		if code != 0 || !slices.Equal(*seen, want) || !strings.Contains(out, "  Split\n    - a\\u001b\n    + b\nA key is lost.\n") {
			t.Errorf("%s: exit %d after %q\n%s%s", flag, code, *seen, out, errs)
		}
	}
}
