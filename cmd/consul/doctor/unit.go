package doctor

import (
	"context"
	"os"
	"path/filepath"

	"consul.internal/configs"
	"consul.internal/internal/shell"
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
		p.fault("agent", "find the cause with: journalctl -u "+shell.Word(unit)+" -n 30; then run: sudo systemctl restart "+shell.Args(unit),
			"no agent answers, and the state of the unit %s is %q", unit, state)
	case state == "active":
		p.fault("agent", "if its address has changed in the files, run: sudo systemctl restart "+shell.Args(unit)+
			"; otherwise set -http-addr",
			"the unit %s runs, but no agent answers at the HTTP address", unit)
	case isSetUp && state != "":
		p.fault("agent", "run: sudo systemctl enable --now "+shell.Args(unit), "no agent runs, because the unit %s is stopped", unit)
	case isSetUp:
		p.fault("agent", "start it; if it runs at another address, set -http-addr", "this machine is set up, but no agent runs")
	case p.unnamed:
		p.fault("agent", `set it up with "consul init" or "consul enroll"; to check only the files, name them with -config-dir`,
			"no agent runs, and this machine is not set up")
	default:
		p.ok("agent", "no agent has been started with these files; the checks that need one are skipped")
	}
}
