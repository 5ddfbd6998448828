package view

import "time"

// sweep removes unused entries and subscriptions until Close. It wakes every second only while entries are pending or kept from a
// former cluster, because wakeups dominate an idle agent's CPU time.
func (m *Mirror) sweep() {
	idle := time.NewTicker(max(m.cfg.Idle/8, time.Second)) // precise enough for the Idle timeout
	defer idle.Stop()
	var soon <-chan time.Time
	for wanted := m.entries.sweepWanted; ; {
		select {
		case <-m.life.Done():
			return
		case <-wanted:
			wanted, soon = nil, time.After(time.Second) // all limits are a second or longer
		case now := <-soon:
			wanted = m.entries.sweepWanted
			m.kept.askForReplication(m.life)
			m.mu.Lock()
			m.entries.sweepPending(now)
			m.kept.sweep(now)
			if len(m.entries.byState[statePending]) > 0 || m.restore.kept {
				m.entries.sweepSoon()
			}
			m.mu.Unlock()
		case now := <-idle.C:
			m.mu.Lock()
			m.entries.sweepIdle(now)
			m.mu.Unlock()
		}
	}
}
