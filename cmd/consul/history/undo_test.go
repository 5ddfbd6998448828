package history

import (
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestUndoShowsItsEffectWithOneRequest(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{
		"/v1/undo/dc1:7": `{"ID":"dc1:7","Differences":[{"Field":"Split","Before":["a\u001b"],"After":["b"]}],"Notes":["A key is lost."]}`,
	})
	for flag, want := range map[string][]string{
		"-dry-run":        {"PUT /v1/undo/dc1:7?dry-run=true "},
		"-datacenter=dc2": {"PUT /v1/undo/dc1:7?dc=dc2&dry-run=false "},
	} {
		*seen = nil
		code, out, errs := commandtest.Run(t, Commands(), "undo", flag, "dc1:7")
		if code != 0 || !slices.Equal(*seen, want) || !strings.Contains(out, "  Split\n    - a\\u001b\n    + b\nA key is lost.\n") {
			t.Errorf("%s: exit %d after %q\n%s%s", flag, code, *seen, out, errs)
		}
	}
}

func TestUndoRecordsWritesWhatItHasShown(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{
		"/v1/undo/zone/z.example": `{"Since":"2026-03-01T14:30:00.25Z","Until":9,"Written":1,"Differences":[{"Field":"a A","After":["b"]}],
			"Skipped":[{"Field":"c A","Reason":"changed"}],"Notes":["Stop it."]}`,
	})
	const preview = "PUT /v1/undo/zone/z.example?dry-run=true&since=24h0m0s&tsig-key=k "
	for flag, want := range map[string][]string{
		"-dry-run":     {preview},
		"-yes":         {preview, "PUT /v1/undo/zone/z.example?dry-run=false&since=2026-03-01T14%3A30%3A00.25Z&tsig-key=k&until=9 "},
		"-token-id=t":  nil,
		"-tsig-key=":   nil,
		"-since=today": nil,
		"-since=0s":    nil,
		"-zone=":       nil,
		"7":            nil,
	} {
		*seen = nil
		code, out, errs := commandtest.Run(t, Commands(), "undo", "-zone=Z.example.", "-tsig-key=k", "-since=1d", flag)
		shown := strings.Count(out, "    + b\nSkipped c A: changed\nStop it.\n") == 1 && strings.Count(out, "Stop it.") == 1
		if (code == 0 && shown) != (want != nil) || !slices.Equal(*seen, want) {
			t.Errorf("%s: exit %d after %q\n%s%s", flag, code, *seen, out, errs)
		}
	}
}
