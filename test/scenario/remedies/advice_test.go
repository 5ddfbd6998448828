package remedies_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/condition"
)

const (
	startAgent   = "sudo systemctl start consul"
	restartAgent = "sudo systemctl restart consul"
)

// advice is a remedy as "consul status" or "consul doctor" prints it.
type advice struct {
	t    *testing.T
	text string
}

// first returns the steps that must do no harm.
func (a advice) first() advice {
	a.text, _, _ = strings.Cut(a.text, "; only if ")
	return a
}

// onlyIf returns the final step, which must have the given condition.
func (a advice) onlyIf(premise string) advice {
	a.t.Helper()
	a.says("; only if " + premise)
	_, a.text, _ = strings.Cut(a.text, "; only if ")
	return a
}

func (a advice) says(parts ...string) {
	a.t.Helper()
	wantText(a.t, a.text, parts...)
}

var endOfCommand = regexp.MustCompile(`"|[;,.] | \(`)

// command returns the whole command line that begins with the given words.
func (a advice) command(start string) string {
	a.t.Helper()
	a.says(start)
	_, rest, _ := strings.Cut(a.text, start)
	return start + endOfCommand.Split(rest, 2)[0]
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("want %q in:\n%s", part, text)
		}
	}
}

func wantNoText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("want no %q in:\n%s", part, text)
		}
	}
}

// record lists the problems that a scenario has seen, and those that it has then seen end.
type record struct{ seen, ended []condition.Code }

func (r *record) see(code condition.Code) { r.seen = append(r.seen, code) }

func (r *record) end(code condition.Code) {
	if slices.Contains(r.seen, code) {
		r.ended = append(r.ended, code)
	}
}
