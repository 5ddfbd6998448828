// Package agentunit examines the agent's systemd unit: whether it would start again, and what its user can read and write.
package agentunit

import (
	"context"
	"os"
	"os/exec"
	"strings"

	"consul.internal/model/condition"
)

// Ask returns systemctl's answer to a question about a unit, such as "active" for is-active. It returns "" without systemd.
type Ask func(ctx context.Context, question, unit string) string

// Systemctl implements Ask by running systemctl on this machine.
func Systemctl(ctx context.Context, question, unit string) string {
	if _, err := os.Stat("/run/systemd/system"); err != nil || unit == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	out, _ := exec.CommandContext(ctx, "systemctl", question, unit).Output() // the exit code only repeats the answer
	return strings.TrimSpace(string(out))
}

// CheckBoot returns a fault if a unit runs, but would not start again.
func CheckBoot(ctx context.Context, ask Ask, unit string) (l condition.List) {
	if ask(ctx, "is-active", unit) != "active" {
		return nil
	}
	switch state := ask(ctx, "is-enabled", unit); {
	case strings.HasPrefix(state, "masked"):
		l.Add(condition.UnitMasked.With(unit), "the unit %s is masked, so the agent would not start again", unit)
	case state == "disabled" || state == "enabled-runtime":
		l.Add(condition.UnitDisabled.With(unit), "the unit %s is not enabled, so the agent would not start after a reboot", unit)
	}
	return append(l, CheckRestart(ctx, ask, unit)...)
}

// CheckRestart returns a fault if a restart of a running unit would fail, or would apply changes to the unit.
func CheckRestart(ctx context.Context, ask Ask, unit string) condition.List {
	shown := ask(ctx, "show", unit)
	return append(checkCommand(unit, parseProperties(shown)), checkPaths(unit, shown)...)
}
