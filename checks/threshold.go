package checks

import (
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// threshold delays a status change until the configured number of consecutive successes or failures.
type threshold struct {
	successes, failures int
	critical            bool // do not soften failures to a warning; set by Runner.StayCritical
}

// StayCritical keeps a new check critical for as long as its runs fail. Otherwise failures_before_warning could turn the first
// failures into a warning, which would put an instance that has not passed since it became critical back into query results.
func (r *Runner) StayCritical(id string) {
	r.mu.Lock()
	c := r.checks[id]
	r.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.critical = true
}

// apply counts a result and returns the resulting status. ok is false if the status does
// not change yet.
func (t *threshold) apply(d *definition.Check, result catalog.Status) (status catalog.Status, ok bool) {
	t.critical = t.critical && result == catalog.Critical
	if result == catalog.Passing {
		t.successes++
		t.failures = 0
		return catalog.Passing, t.successes >= d.SuccessBeforePassing
	}
	t.failures++
	t.successes = 0
	beforeWarning := d.FailuresBeforeWarning
	if beforeWarning == 0 {
		beforeWarning = d.FailuresBeforeCritical
	}
	if result == catalog.Critical && t.failures >= d.FailuresBeforeCritical {
		return catalog.Critical, true
	}
	return catalog.Warning, !t.critical && t.failures >= beforeWarning
}
