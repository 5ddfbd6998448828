package agent

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// UpdateTTL sets the status and output of a TTL check and resets its TTL. If the status changes,
// it waits for the servers, like RegisterService.
func (l *Local) UpdateTTL(ctx context.Context, id string, status catalog.Status, output string) error {
	if !status.Valid() {
		return fault.Newf(fault.Invalid, "Invalid check status: '%s'", status)
	}
	before, ok := l.state.check(id)
	if !ok {
		return errUnknownCheck(id)
	}
	var first *pass
	if before.check.Status != status {
		first = l.syncer.passes.first()
	}
	deadline, err := l.reg.runner.UpdateTTL(id, status, output)
	if err != nil {
		return err
	}
	if before.check.Status == status {
		l.ttl.schedule(id, deadline)
		return nil
	}
	saved, err := l.ttl.put(id, deadline)
	if err != nil {
		return err
	}
	if saved == nil { // the file has this status already
		l.ttl.schedule(id, deadline)
	}
	saved.start()
	version, _ := l.state.watch()
	err = l.syncer.waitSynced(ctx, first, version, checkKey(id))
	return cmp.Or(err, saved.waitInEffect())
}

// ttlStates persists the state of TTL checks, so that they keep their status and deadline across
// a restart. A status change is written immediately. A heartbeat only sets the file's modification
// time to the deadline, which avoids a disk write yet survives a process exit.
type ttlStates struct {
	reg  *registrar
	wake chan struct{}

	mu      sync.Mutex
	written map[string]writtenState
	due     map[string]time.Time // deadlines that are not saved yet
}

// writtenState records what was last written to a TTL check's state file.
type writtenState struct {
	status    catalog.Status
	unchecked bool
	again     time.Time // after this time, a heartbeat rewrites the file to refresh the output
}

func newTTLStates(reg *registrar) *ttlStates {
	t := &ttlStates{reg: reg, wake: make(chan struct{}, 1), written: make(map[string]writtenState), due: make(map[string]time.Time)}
	reg.ttlStarted = t.started
	return t
}

// isTTL reports whether the entry is a TTL check.
func (e *checkEntry) isTTL() bool { return e.def != nil && e.def.Kind() == definition.TTLCheck }

// started queues the state file of a check whose TTL starts, so that the file is written together with the registration. Without the
// file, a restart would give the check its initial status for another full TTL. saved is the state that the check was restored
// from, if any. The registrar's mu must be held.
func (t *ttlStates) started(e *checkEntry, ttl time.Duration, saved savedState) error {
	id, deadline := e.check.CheckID, time.Now().Add(ttl)
	onDisk := saved.ID == id && saved.Traits == traitsOf(e.def)
	if !onDisk || e.check.Status != catalog.Critical {
		t.schedule(id, deadline)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.written, id) // the entry belongs to an earlier check with this ID
	if onDisk {
		return nil
	}
	return t.write(e, deadline)
}

// write queues the state file of a TTL check. mu and the registrar's mu must be held.
func (t *ttlStates) write(e *checkEntry, deadline time.Time) error {
	c := e.check
	t.written[c.CheckID] = writtenState{c.Status, e.unchecked, time.Now().Add(min(e.def.TTL, maxStateAge))}
	return t.reg.files.saveState(savedState{
		ID: c.CheckID, Status: c.Status, Output: c.Output, Expires: deadline, Unchecked: e.unchecked, Traits: traitsOf(e.def),
	})
}

// UpdateCheck implements checks.Sink by recording the result in the agent's state. It also saves a TTL check that has expired, so
// that the check is still critical after a restart.
func (t *ttlStates) UpdateCheck(id string, status catalog.Status, output string) {
	if status == catalog.Critical {
		if e, ok := t.reg.state.check(id); ok && e.isTTL() && (e.check.Status != status || e.unchecked) {
			t.schedule(id, time.Now())
		}
	}
	t.reg.state.UpdateCheck(id, status, output)
}

// CheckStatus implements checks.Sink. A check that stays unchecked counts as critical, because the catalog may overrule the status
// in its definition; see compareChecks.
func (t *ttlStates) CheckStatus(id string) catalog.Status {
	s := t.reg.state
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch e, ok := s.checks[id]; {
	case !ok || e.staysUnchecked():
		return catalog.Critical
	case !s.counts(e):
		return checks.Held
	default:
		return e.check.Status
	}
}

// schedule queues a check's deadline to be saved in the background.
func (t *ttlStates) schedule(id string, deadline time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due[id] = deadline
	notify.Signal(t.wake)
}

// save writes the current state and deadline of the given TTL checks. It holds no lock while
// waiting for the disk, so that it does not block registrations.
func (t *ttlStates) save(deadlines map[string]time.Time) error {
	var errs []error
	var saved *fileGroup
	for id, deadline := range deadlines {
		group, err := t.put(id, deadline)
		if group != nil {
			saved = group
		}
		errs = append(errs, err)
	}
	errs = append(errs, saved.wait())
	for id, deadline := range deadlines {
		errs = append(errs, t.reg.files.touchState(id, deadline))
	}
	return errors.Join(errs...)
}

// put queues the state of a TTL check for writing. It skips the write if the file is recent and has the same status.
func (t *ttlStates) put(id string, deadline time.Time) (*fileGroup, error) {
	t.reg.mu.Lock()
	defer t.reg.mu.Unlock()
	e, ok := t.reg.state.check(id)
	if !ok || !e.isTTL() {
		return nil, nil // the check has since been deregistered
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.written[id]; w.status == e.check.Status && w.unchecked == e.unchecked && time.Now().Before(w.again) {
		return nil, nil
	}
	if err := t.write(&e, deadline); err != nil {
		return nil, err
	}
	t.reg.files.queue.insist()
	return t.reg.files.queue.group(), nil
}

// ttlLeft returns the remaining TTL of a saved state.
// A state without a deadline gets the whole TTL, and so does an expired state, whose check is already critical.
func ttlLeft(s savedState, ttl time.Duration) time.Duration {
	if left := time.Until(s.Expires); left > 0 {
		return min(left, ttl)
	}
	return ttl
}

// takeDue returns the deadlines to save, and forgets checks that do not exist any more.
func (t *ttlStates) takeDue() map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := t.due
	t.due = make(map[string]time.Time, len(out))
	for id := range t.written {
		if _, ok := t.reg.state.check(id); !ok {
			delete(t.written, id)
		}
	}
	return out
}

// run saves scheduled deadlines in batches, each collected for stateFlushTime. When ctx is done,
// it saves a final batch and returns.
func (t *ttlStates) run(ctx context.Context) {
	for ending := false; !ending; {
		select {
		case <-t.wake:
			ending = !sleep.For(ctx, stateFlushTime)
		case <-ctx.Done():
			ending = true
		}
		if failed := t.save(t.takeDue()); failed != nil {
			t.reg.log.Error("Could not save the states of TTL checks; "+
				"after a restart they may be critical until their next heartbeat. Check the disk of data_dir", zap.Error(failed))
		}
	}
}
