package doctor

import (
	"context"
	"os"
	"path/filepath"

	"consul.internal/configs"
	"consul.internal/model/condition"
)

// noAgent reports that no agent listens. That is a fault, unless the user has specified files that no agent has been started with.
func (p *checker) noAgent(ctx context.Context) {
	unit := configs.UnitOf(p.Paths.Config)
	_, err := os.Stat(filepath.Join(p.Paths.DataDir, "node-id"))
	hasRun := p.Paths.DataDir != "" && err == nil
	isSetUp := hasRun || p.Paths.IdentityDir != "" || p.systemctl(ctx, "is-enabled", unit) == "enabled"
	state := p.systemctl(ctx, "is-active", unit)
	switch {
	case state == "failed" || state == "activating" || state == "deactivating": // a unit that keeps failing passes through all three
		p.found.Add(condition.UnitFails.With(unit), "no agent answers, and the state of the unit %s is %q", unit, state)
	case state == "active":
		p.found.Add(condition.UnitElsewhere.With(unit), "the unit %s runs, but no agent answers at the HTTP address", unit)
	case isSetUp && state != "":
		p.found.Add(condition.UnitStopped.With(unit), "no agent runs, because the unit %s is stopped", unit)
	case isSetUp:
		p.found.Add(condition.AgentStopped, "this machine is set up, but no agent runs")
	case p.unnamed:
		p.found.Add(condition.NotSetUp, "no agent runs, and this machine is not set up")
	default:
		p.found.Pass("agent", "no agent has been started with these files; the checks that need one are skipped")
	}
}
