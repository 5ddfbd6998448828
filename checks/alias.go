package checks

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	// aliasRetryMin and aliasRetryMax bound the backoff after an alias check fails to read the
	// checks it depends on.
	aliasRetryMin = time.Second
	aliasRetryMax = 30 * time.Second
)

// runAlias updates an alias check whenever the checks it depends on change. While they cannot be
// read, the alias keeps its last status.
func (r *Runner) runAlias(c *check) {
	var last uint64
	failures := 0
	for {
		f, err := r.deps.Aliased(c.ctx, c.id, c.def, last)
		if c.ctx.Err() != nil {
			return
		}
		if err == nil {
			failures, last = 0, f.Index
			status, output := aliasStatus(c.def, f)
			r.report(c, status, output)
			continue
		}
		r.deps.Logger.Warn("could not read the service or node of an alias check; its status is unchanged until a retry succeeds",
			zap.String("check", c.id), zap.Error(err))
		failures, last = failures+1, 0
		if !sleep.For(c.ctx, sleep.Backoff(failures, aliasRetryMin, aliasRetryMax)) {
			return
		}
	}
}

// aliasStatus returns the worst status among the checks that an alias depends on.
func aliasStatus(d *definition.Check, f AliasState) (catalog.Status, string) {
	if !f.Found {
		if d.AliasService != "" {
			return catalog.Critical, fmt.Sprintf("Service %q could not be found", d.AliasService)
		}
		return catalog.Critical, fmt.Sprintf("Node %q could not be found", d.AliasNode)
	}
	if len(f.Checks) == 0 {
		return catalog.Passing, "No checks found."
	}
	worst := catalog.Worst(f.Checks)
	if worst == catalog.Passing {
		return worst, "All checks passing."
	}
	for _, c := range f.Checks {
		if c.Status == worst {
			return worst, fmt.Sprintf("Aliased check %q failing: %s", c.Name, c.Output)
		}
	}
	return worst, ""
}
