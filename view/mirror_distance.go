package view

import (
	"sync/atomic"
	"time"
)

const (
	// maxWait is the longest wait for a name that is not in memory. It is just under the 500 ms that a DNS
	// query may take, leaving slack for a busy machine.
	maxWait = 450 * time.Millisecond
	// noWaitTimeout is the longest wait for a relay's reply about a name in a lost datacenter. The relay either answers from memory
	// or reports that it has no answer.
	noWaitTimeout = 250 * time.Millisecond
	// waitSlack is added to the round trips that a lookup waits for.
	waitSlack = 10 * time.Millisecond
)

// distance holds the last two measurements of the round trip to the server. The mirror's mu guards all fields except far.
type distance struct {
	samples [2]time.Duration
	at      time.Time     // when the latest sample was taken
	wait    time.Duration // MirrorConfig.Wait
	far     atomic.Bool   // the round trip needs a longer wait than that
}

// allowance returns how long the server may take for a reply. It uses the lesser measurement, because one slow
// reply does not make a server far away.
func (d *distance) allowance() time.Duration {
	return min(2*min(d.samples[0], d.samples[1])+waitSlack, maxWait)
}

// Far reports whether the server is so far away that lookups wait longer than MirrorConfig.Wait.
func (m *Mirror) Far() bool { return m.distance.far.Load() }

// measure records the round-trip time of an Ask that was sent at the given time. Overlapping Asks count once, because one stall
// delays them all. Samples above maxWait are ignored, because no lookup waits that long.
func (d *distance) measure(asked time.Time, sample time.Duration) {
	if asked.Before(d.at) || sample > maxWait {
		return
	}
	if d.at.IsZero() {
		d.samples[0] = sample
	}
	d.samples, d.at = [2]time.Duration{sample, d.samples[0]}, time.Now()
	d.far.Store(d.allowance() > d.wait)
}

// waitUntil returns the deadline for a lookup of the entry e. began is the lookup's start time. The caller holds m.mu.
//
// The wait is shorter while the datacenter counts as lost, because only a server that is already connected can answer, from memory.
// One round trip shows whether that server has the name, so all lookups of a new name share the first lookup's deadline.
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
