package view

import "time"

const (
	// maxWait is the longest wait for a name that is not in memory. It is just under the 500 ms that a DNS
	// query may take, leaving slack for a busy machine.
	maxWait = 450 * time.Millisecond
	// noWaitTimeout is the longest wait for a relay to answer a name of a lost datacenter, or to say that it cannot.
	noWaitTimeout = 250 * time.Millisecond
	// waitSlack is added to the round trips that a lookup waits for.
	waitSlack = 10 * time.Millisecond
)

// distance holds the last two measurements of the round trip to the server. The mirror's mu guards it.
type distance struct {
	samples [2]time.Duration
	at      time.Time // when the last one was taken
}

// allowance returns how long the server may take for a reply. It uses the lesser measurement, because one slow
// reply does not make a server far away.
func (d *distance) allowance() time.Duration {
	return min(2*min(d.samples[0], d.samples[1])+waitSlack, maxWait)
}

// Far reports whether the server is so far away that lookups wait longer than MirrorConfig.Wait.
func (m *Mirror) Far() bool { return m.far.Load() }

// measure records the round trip of an Ask that was sent at the given time. Asks that overlap count once, because one
// stall delays them all. A reply that no lookup could wait for does not count. The caller holds m.mu.
func (m *Mirror) measure(asked time.Time, sample time.Duration) {
	d := &m.distance
	if asked.Before(d.at) || sample > maxWait {
		return
	}
	if d.at.IsZero() {
		d.samples[0] = sample
	}
	d.samples, d.at = [2]time.Duration{sample, d.samples[0]}, time.Now()
	m.far.Store(d.allowance() > m.cfg.Wait)
}

// waitUntil returns when a lookup that began at the given time gives up on e. While the datacenter is lost, only a
// server that is connected now can answer, from its memory, and one round trip shows that for all lookups. The caller
// holds m.mu.
func (m *Mirror) waitUntil(e *entry, began time.Time) time.Time {
	now := time.Now()
	at := m.deps.Clock.At(now)
	v := m.judge.verdict(at)
	switch {
	case !v.Lost || v.Current(at):
		return began.Add(max(m.cfg.Wait, m.distance.allowance()))
	case !m.upstream.connected(), !m.cfg.Relayed && !m.upstream.serving():
		return began
	case e.noWait && e.value.Load() == nil:
		return e.since.Add(noWaitTimeout)
	case e.value.Load() == nil:
		return e.since.Add(m.distance.allowance())
	}
	return began.Add(m.distance.allowance())
}
