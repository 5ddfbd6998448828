package checks

import (
	"fmt"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// UpdateTTL sets the status of a TTL check, restarts its TTL and returns the new
// deadline.
func (r *Runner) UpdateTTL(id string, status catalog.Status, output string) (time.Time, error) {
	r.mu.Lock()
	c := r.checks[id]
	r.mu.Unlock()
	if c == nil || c.kind != definition.TTLCheck {
		return time.Time{}, fmt.Errorf("CheckID %q does not have associated TTL", id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.removed {
		return time.Time{}, fmt.Errorf("CheckID %q does not have associated TTL", id)
	}
	c.output = Clean(output, c.maxSize)
	c.restartTTL()
	r.deps.Sink.UpdateCheck(id, status, c.output)
	return c.deadline, nil
}

// RestartTTL gives a TTL check its whole TTL again, without changing its status. It has no effect on other checks.
func (r *Runner) RestartTTL(id string) {
	r.mu.Lock()
	c := r.checks[id]
	r.mu.Unlock()
	if c == nil || c.kind != definition.TTLCheck {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.removed {
		c.restartTTL()
	}
}

// restartTTL sets the deadline to one TTL from now. mu must be held.
func (c *check) restartTTL() {
	c.deadline = time.Now().Add(c.def.TTL)
	c.timer.Reset(c.def.TTL)
}

// expire makes a TTL check critical when its TTL has passed.
func (r *Runner) expire(c *check) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The check may have been updated since the timer fired.
	if c.removed || time.Now().Before(c.deadline) {
		return
	}
	r.deps.Sink.UpdateCheck(c.id, catalog.Critical, Clean(Expired(c.output), c.maxSize))
}

// Expired returns the output to report for an expired TTL check, given its last output.
func Expired(last string) string {
	const text = "TTL expired"
	switch {
	case last == "":
		return text
	case strings.HasPrefix(last, text):
		return last // already expired
	}
	return text + " (last output before timeout follows): " + last
}
