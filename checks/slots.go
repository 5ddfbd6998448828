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
	// reservedParts makes a quarter of the slots reserved ones.
	reservedParts = 4
	// fullWarningInterval is the minimum time between warnings that checks wait for slots.
	fullWarningInterval = time.Minute
)

// slots limits concurrent runs. Some slots are reserved for quick runs, so that any number of
// hanging checks leaves room for the others.
type slots struct {
	general, reserved chan struct{}
	warning           logx.Throttle
}

func newSlots(n int) *slots {
	return &slots{general: make(chan struct{}, n-n/reservedParts), reserved: make(chan struct{}, n/reservedParts)}
}

// take waits for a slot, and returns the channel to receive from to release it. It prefers a general
// slot, and returns nil if ctx is done first.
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
	// The clock decides, not ctx.Err: a socket's deadline can fire before the context's timer.
	c.slow = time.Since(began) >= min(c.timeout, quickRun)
	return status, output, limit == c.timeout || !c.slow
}

func (r *Runner) warnFull(c *check) {
	if c.slots.warning.Allow(fullWarningInterval) {
		r.deps.Logger.Warn("Too many checks are slow or hang, so slow checks wait for each other; repair them or shorten their timeout",
			zap.String("check", c.id), zap.Int("running", cap(c.slots.general)))
	}
}
