package doctor

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"consul.internal/configs"
)

// noAgent reports that no agent listens. That is a fault, unless the user has named files that no agent has been started with.
func (p *checker) noAgent(ctx context.Context) {
	unit := configs.UnitOf(p.Paths.Config)
	_, err := os.Stat(filepath.Join(p.Paths.DataDir, "node-id"))
	hasRun := p.Paths.DataDir != "" && err == nil
	isSetUp := hasRun || p.Paths.IdentityDir != "" || p.unitState(ctx, "is-enabled", unit) == "enabled"
	state := p.unitState(ctx, "is-active", unit)
	switch {
	case state == "failed" || state == "activating":
		p.fault("agent", "read why with: journalctl -u "+unit+" -n 30; then run: sudo systemctl restart "+unit,
			"no agent answers, and the state of the unit %s is %q", unit, state)
	case state == "active":
		p.fault("agent", "if its address has changed in the files, run: sudo systemctl restart "+unit+"; otherwise set -http-addr",
			"the unit %s runs, but no agent answers at the HTTP address", unit)
	case isSetUp && state != "":
		p.fault("agent", "run: sudo systemctl enable --now "+unit, "no agent runs, because the unit %s is stopped", unit)
	case isSetUp:
		p.fault("agent", "start it; if it runs at another address, set -http-addr", "this machine is set up, but no agent runs")
	case p.unnamed:
		p.fault("agent", `set it up with "consul init" or "consul enroll"; to check only the files, name them with -config-dir`,
			"no agent runs, and this machine is not set up")
	default:
		p.ok("agent", "no agent has been started with these files; the checks that need one are skipped")
	}
}

// startsAtBoot checks that the unit of a running agent is enabled.
func (p *checker) startsAtBoot(ctx context.Context) {
	unit := configs.UnitOf(p.Paths.Config)
	if p.unitState(ctx, "is-active", unit) != "active" {
		return
	}
	switch state := p.unitState(ctx, "is-enabled", unit); {
	case strings.HasPrefix(state, "masked"):
		p.fault("agent", "run: sudo systemctl unmask "+unit, "the unit %s is masked, so the agent would not start again", unit)
	case state == "disabled" || state == "enabled-runtime":
		p.fault("agent", "run: sudo systemctl enable "+unit, "the unit %s is not enabled, so the agent would not start after a reboot", unit)
	}
}

// unitState returns systemctl's answer to a question such as is-active. It returns "" without a unit or without systemd.
func (p *checker) unitState(ctx context.Context, question, unit string) string {
	if _, err := os.Stat(p.etc("/run/systemd/system")); err != nil || unit == "" {
		return ""
	}
	return p.systemctl(ctx, question, unit)
}
