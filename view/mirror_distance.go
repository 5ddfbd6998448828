package view

import "time"

const (
	// maxWait is the longest wait for a name that is not in memory. It is just under the 500 ms that a DNS
	// query may take, leaving slack for a busy machine.
	maxWait = 450 * time.Millisecond
	// waitSlack is added to the round trips that a lookup waits for.
	waitSlack = 10 * time.Millisecond
)

// distance holds the last two measurements of the round trip to the server. The mirror's mu guards it.
type distance [2]time.Duration

func (d *distance) add(sample time.Duration) { *d = distance{sample, d[0]} }

// allowance returns how long the server may take for a reply. It uses the lesser measurement, because one slow
// reply does not make a server far away.
func (d *distance) allowance() time.Duration { return min(2*min(d[0], d[1])+waitSlack, maxWait) }

// Far reports whether the server is so far away that lookups wait longer than MirrorConfig.Wait.
func (m *Mirror) Far() bool { return m.far.Load() }

// measure records a round trip. The caller holds m.mu.
func (m *Mirror) measure(sample time.Duration) {
	m.distance.add(sample)
	m.far.Store(m.distance.allowance() > m.cfg.Wait)
}

// waitUntil returns when a lookup that began at the given time gives up on e. While the datacenter is lost, only a
// server that is connected now can answer, from its memory, and one round trip shows that for all lookups. The caller
// holds m.mu.
func (m *Mirror) waitUntil(e *entry, began time.Time) time.Time {
	now := time.Now()
	v := m.verdict(now)
	switch {
	case !v.Lost || v.Current(now):
		return began.Add(max(m.cfg.Wait, m.distance.allowance()))
	case m.conn.session.Load() == nil, !m.cfg.Relayed && !m.conn.session.Load().serves:
		return began
	case e.value.Load() == nil:
		return e.since.Add(m.distance.allowance())
	}
	return began.Add(m.distance.allowance())
}
