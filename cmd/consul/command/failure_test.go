package command

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestReport(t *testing.T) {
	for _, tt := range []struct {
		name string
		err  error
		code int
		want string
	}{
		{"success", nil, 0, ""},
		{"code 0", Exit(0), 0, ""},
		{"only a code", Exit(2), 2, ""},
		{"plain error", errors.New("a\x1b\nb"), 1, "a\\u001b\n  b\n"},
		{"arguments are escaped once", Failure("key %s:\n%s", "a\nb", errors.New("c\nd")), 1, "key a\\nb:\nc\n  d\n"},
		{"wrapped", fmt.Errorf("a: %w", Failure("b")), 1, "a: b\n"},
		{"another code", WithCode(78, Failure("a\nb")), 78, "a\nb\n"},
		{"no advice", AdviseNoLeader(Failure("a")), 1, "a\n"},
		{"advice", AdviseNoLeader(Failure("No cluster leader")), 1, "No cluster leader\nWithout a leader, " +
			"\"consul operator raft list-peers -stale\" shows the servers. docs/guides/recovery.md has the next steps.\n"},
	} {
		var errs strings.Builder
		if code := (&App{Err: &errs}).Report(tt.err); code != tt.code || errs.String() != tt.want {
			t.Errorf("%s: exit %d, %q; want %d, %q", tt.name, code, &errs, tt.code, tt.want)
		}
	}
}
