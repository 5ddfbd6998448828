package view

import (
	"time"

	"consul.internal/internal/notify"
)

// sweep removes unused entries and subscriptions until Close. It wakes every second only while entries are pending or kept from a
// former cluster, because wakeups dominate an idle agent's CPU time.
func (m *Mirror) sweep() {
	idle := time.NewTicker(max(m.cfg.Idle/8, time.Second)) // precise enough for the Idle timeout
	defer idle.Stop()
	var soon <-chan time.Time
	for wanted := m.sweepWanted; ; {
		select {
		case <-m.life.Done():
			return
		case <-wanted:
			wanted, soon = nil, time.After(time.Second) // all limits are a second or longer
		case now := <-soon:
			wanted = m.sweepWanted
			m.askForReplication()
			m.mu.Lock()
			m.sweepPending(now)
			m.sweepKept(now)
			if len(m.pending) > 0 || m.restore.kept {
				m.sweepSoon()
			}
			m.mu.Unlock()
		case now := <-idle.C:
			m.mu.Lock()
			m.sweepIdle(now)
			m.mu.Unlock()
		}
	}
}

// sweepSoon schedules a sweep of the entries that are pending or kept from a former cluster.
func (m *Mirror) sweepSoon() { notify.Signal(m.sweepWanted) }

func (m *Mirror) sweepPending(now time.Time) {
	const grace = 2 * time.Second // long enough for a user to retry the query
	for e := range m.pending {
		if e.waiters == 0 && e.pins == 0 && now.Sub(e.since) > grace {
			m.remove(e, nil)
		}
	}
}

func (m *Mirror) sweepIdle(now time.Time) {
	limit := now.Add(-m.cfg.Idle).Unix()
	for _, e := range m.entries {
		if e.subscribed.Load() && e.idleSince(limit) {
			m.unsubscribe(e)
			if !e.charged { // the value came from the full copy, which still has it
				m.remove(e, nil)
			}
		}
	}
}
