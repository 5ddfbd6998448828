package checks

import (
	"context"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
)

const (
	// quickRun is how long a run may hold a reserved slot.
	quickRun = 500 * time.Millisecond
	// reservedParts sets the fraction of slots that are reserved for quick runs: one in four.
	reservedParts = 4
	// fullWarningInterval is the minimum time between warnings that checks wait for slots.
	fullWarningInterval = time.Minute
)

// slots limits concurrent check runs. Some slots are reserved for quick runs, so that hanging checks cannot starve responsive
// checks.
type slots struct {
	general, reserved chan struct{}
	warning           logx.Throttle
}

func newSlots(n int) *slots {
	return &slots{general: make(chan struct{}, n-n/reservedParts), reserved: make(chan struct{}, n/reservedParts)}
}

// take waits for a free slot, preferring a general slot to a reserved one. The caller releases the slot by receiving from the
// returned channel. take returns nil if ctx is done first.
func (s *slots) take(ctx context.Context, reserved chan struct{}) chan struct{} {
	select {
	case s.general <- struct{}{}:
		return s.general
	default:
	}
	select {
	case s.general <- struct{}{}:
		return s.general
	case reserved <- struct{}{}:
		return reserved
	case <-ctx.Done():
		return nil
	}
}

// probeInSlot runs the probe of c. A run that is too slow for its reserved slot is canceled without a
// result and repeated in a general slot. The result is meaningless if c.ctx is done.
func (r *Runner) probeInSlot(c *check) (catalog.Status, string) {
	for {
		reserved := c.slots.reserved
		if c.slow {
			reserved = nil
		}
		slot := c.slots.take(c.ctx, reserved)
		if slot == nil {
			return catalog.Critical, ""
		}
		status, output, finished := c.probeOnce(slot == reserved)
		<-slot
		if finished {
			return status, output
		}
		r.warnFull(c)
	}
}

// probeOnce runs the probe and records whether it was slow. If quick is set, it gives up after quickRun.
func (c *check) probeOnce(quick bool) (status catalog.Status, output string, finished bool) {
	began, limit := time.Now(), c.timeout
	if quick {
		limit = min(limit, quickRun)
	}
	ctx, cancel := context.WithTimeout(c.ctx, limit)
	defer cancel()
	status, output = c.probe(ctx)
	// Use the elapsed time rather than ctx.Err, because a socket's deadline can fire before the context's timer.
	c.slow = time.Since(began) >= min(c.timeout, quickRun)
	return status, output, limit == c.timeout || !c.slow
}

func (r *Runner) warnFull(c *check) {
	if c.slots.warning.Allow(fullWarningInterval) {
		r.deps.Logger.Warn("Too many checks are slow or hanging, so slow checks wait for each other; "+
			"repair them, shorten their timeout, or raise the limit on open files (LimitNOFILE) to 65536",
			zap.String("check", c.id), zap.Int("running", cap(c.slots.general)))
	}
}
