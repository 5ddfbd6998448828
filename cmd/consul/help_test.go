package main

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
)

func TestHelpGroupsEveryCommand(t *testing.T) {
	_, help, _ := execute(t, "-help")
	if _, other, found := strings.Cut(help, "Other:"); found || !strings.Contains(help, "Find problems:\n    status ") {
		t.Errorf("these commands need a task in command/overview.go:%s\nThe help is:\n%s", other, help)
	}
	for name := range commands() {
		top, _, _ := strings.Cut(name, " ")
		if n := strings.Count(help, "\n    "+top+" "); n != 1 && name != command.Manual {
			t.Errorf("consul -help lists %s %d times, want once", top, n)
		}
	}
}

func TestResolverHidesInternalCommands(t *testing.T) {
	_, list, _ := execute(t, "resolver", "-h")
	for name, want := range map[string]bool{"on": true, "off": true, "convert": false, "follow": false} {
		if got := strings.Contains(list, "\n    "+name+" "); got != want {
			t.Errorf("consul resolver -h lists %s: %t, want %t", name, got, want)
		}
		if _, help, _ := execute(t, "resolver", name, "-h"); !strings.HasPrefix(help, "Usage: consul resolver "+name) {
			t.Errorf("consul resolver %s -h printed %q, want its usage", name, help)
		}
	}
}

func TestNearMissNamesOnlyTheCommand(t *testing.T) {
	for line, meant := range map[string]string{
		"enrol": "enroll", "enrol -h": "enroll", "enrol -resolver x": "enroll", "machine": "machines", "maintenance": "maint",
		"backup": "snapshot save", "resolver enable": "resolver on",
	} {
		code, out, errs := execute(t, strings.Fields(line)...)
		if code == 0 || strings.Count(out+errs, "\n") != 1 || !strings.Contains(errs, `the nearest is "`+meant+`"`) {
			t.Errorf("consul %s: exit %d, %q, want a failure and one line with %q", line, code, out+errs, meant)
		}
	}
}
