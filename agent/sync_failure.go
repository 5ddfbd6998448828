package agent

import (
	"context"
	"errors"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/condition"
)

// failurePatience is how long the synchronisation may fail before it is reported. It outlasts the retries after an election.
const failurePatience = 10 * time.Second

// syncFailure describes the passes that have failed although the datacenter had a leader.
type syncFailure struct {
	since time.Time
	last  error
}

// noteResult records the result of a pass. A missing or unreachable leader, a refused token and a taken name have findings of their own.
func (s *Syncer) noteResult(err error) {
	switch {
	case err == nil && s.comparisons.failures > 0: // the pass has not tried to compare
	case err == nil, errors.Is(err, fault.Denied), errors.Is(err, errNameTaken), errors.Is(err, fault.NoLeader), !s.deps.HasLeader():
		s.failure.Store(nil)
	default:
		f := &syncFailure{time.Now(), err}
		if before := s.failure.Load(); before != nil {
			f.since = before.since
		}
		s.failure.Store(f)
	}
}

// Conditions reports a synchronisation that keeps failing, and changes that the agent could not save.
func (l *Local) Conditions() (all condition.List) {
	if f := l.syncer.failure.Load(); f != nil && time.Since(f.since) >= failurePatience && l.deps.HasLeader() {
		all.Add(condition.SyncFails, "this agent has failed for %s to synchronise its services and checks with the catalog: %s",
			time.Since(f.since).Round(time.Second), f.last.Error())
	}
	if err := l.reg.files.queue.lastFailure(); err != nil {
		all.Add(condition.RegistrationsUnsaved, "changes of this agent's services or checks are in effect, but lost at a restart: %s",
			err.Error())
	}
	return all
}

// requireSent returns an error if the servers lack the last change of a check because the synchronisation fails. During an outage it
// returns nil, because the change is sent as soon as there is a leader. waited tells that the request has waited for a leader's answer.
func (s *Syncer) requireSent(ctx context.Context, checkID string, waited bool) error {
	f := s.failure.Load()
	if (f == nil && !waited) || ctx.Err() != nil || !s.state.isUnsent(checkID) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reachableDelay)
	defer cancel()
	if !s.deps.HasLeader() || !s.deps.Reachable(ctx) {
		return nil
	}
	if f == nil {
		f = &syncFailure{time.Now(), errors.New("the leader has not answered in time")}
		s.failure.CompareAndSwap(nil, f) // further requests do not wait
	}
	return fault.Newf(fault.Unavailable, "the change is not in the catalog yet, so DNS does not show it; the agent keeps trying: %s",
		f.last.Error())
}

func (s *state) isUnsent(checkID string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.checks[checkID]; e != nil {
		return !e.synced
	}
	_, gone := s.goneChecks[checkID]
	return gone
}
