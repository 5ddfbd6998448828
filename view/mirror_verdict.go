package view

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/steer"
)

// judge keeps the verdict on a mirror's datacenter. The mirror's mu guards it.
type judge struct {
	steer.Verdict
	heard    time.Time // when a server last said how the datacenter is doing
	reported bool      // the verdict that was last logged and passed to MirrorDeps.Judged
}

// openVerdict starts from the verdict of the agent's last run.
func (m *Mirror) openVerdict() {
	m.judge.Verdict, m.judge.reported = m.deps.Verdict, m.deps.Verdict.Lost
	m.judge.LastCurrent = m.deps.Clock.FromWall(m.judge.LastCurrent)
	if !m.judge.Lost {
		m.judge.Excuse(m.deps.Clock.Now().Add(-steer.StaleAfter))
	}
	m.publishJudge()
}

// advance brings j up to date.
func (j *judge) advance(now time.Time, cfg *MirrorConfig) {
	blind := cfg.Relayed && now.Sub(j.heard) > cfg.Heartbeat+lateEnd
	j.Advance(now, cfg.LostAfter, blind)
}

// publishJudge copies the judge for lostAt, if it has changed. The caller holds m.mu.
func (m *Mirror) publishJudge() {
	if known := m.cache.judge.Load(); m.cfg.LostAfter != 0 && (known == nil || *known != m.judge) {
		m.cache.judge.Store(new(m.judge))
	}
}

// lostAt reports whether verdict would call the datacenter lost. It takes no lock.
func (m *Mirror) lostAt(now time.Time) bool {
	known := m.cache.judge.Load()
	if known == nil {
		return false
	}
	j := *known
	j.advance(now, &m.cfg)
	return j.Lost
}

// verdict returns the verdict at a time of MirrorDeps.Clock. It needs no timer, because nobody sees it without advancing it. The caller
// holds m.mu.
func (m *Mirror) verdict(now time.Time) *steer.Verdict {
	j := &m.judge
	if m.cfg.LostAfter == 0 {
		return &j.Verdict
	}
	j.advance(now, &m.cfg)
	m.publishJudge()
	if j.Lost == j.reported {
		return &j.Verdict
	}
	j.reported = j.Lost
	if j.Lost {
		m.deps.Logger.Warn("a datacenter is lost: its names are stale, and failover passes over it; check it with \"consul members -wan\"",
			zap.String("datacenter", m.cfg.Datacenter))
		for e := range m.pending {
			e.wake() // lookups wait less for a lost datacenter
		}
	} else {
		m.deps.Logger.Info("a lost datacenter is current again and counts for failover", zap.String("datacenter", m.cfg.Datacenter))
	}
	if m.deps.Judged != nil {
		m.deps.Judged(m.cfg.Datacenter, steer.Verdict{Lost: j.Lost, LastCurrent: m.deps.Clock.Wall(j.Since())})
	}
	return &j.Verdict
}

// judgeHeartbeat updates the verdict. A heartbeat confirms the datacenter only in a session that serves names. One
// without a position comes from a relay that has lost its source, and tells for how long. The caller holds m.mu.
func (m *Mirror) judgeHeartbeat(session *serverSession, t Position, asOf time.Time) {
	now := m.deps.Clock.Now()
	v := m.verdict(now)
	switch {
	case t != Position{} && session.serves && !m.behind():
		v.Confirm(now, asOf)
		if m.cfg.Relayed {
			v.Excuse(time.Time{})
		}
	case m.cfg.Relayed:
		v.Excuse(asOf)
	}
	m.judge.heard = now
	m.verdict(now)
}

// judgeEnd updates the verdict after a session has ended or could not be opened. A server that does not know the
// datacenter shows that the silence is not this agent's.
func (m *Mirror) judgeEnd(err error) {
	if errors.Is(err, ErrRemoved) && m.deps.Removed != nil {
		m.deps.Removed(m.cfg.Datacenter)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.deps.Clock.Now()
	if m.cfg.Relayed && errors.Is(err, fault.NotFound) {
		if now.Sub(m.judge.heard) > maxSilence && !m.judge.Lost {
			m.judge.Excuse(now.Add(-steer.StaleAfter)) // the server may just have started
		}
		m.judge.heard = now
	}
	m.verdict(now)
}

// judged adds the verdict to the state of v, which may be nil. A name that is left from a former cluster is lost
// too, however current the new cluster is.
func (m *Mirror) judged(st State, v *value) State {
	if m.cfg.LostAfter == 0 {
		return st
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	verdict := m.verdict(m.deps.Clock.Now())
	st.Lost, st.LastCurrent = verdict.Lost, verdict.LastCurrent
	if st.LastCurrent.IsZero() { // this agent has only its server's word
		st.LastCurrent = verdict.Since()
	}
	if v != nil && v.position.Cluster != m.history.position.Cluster && m.history.position.Cluster != "" {
		st.Lost, st.LastCurrent = st.Lost || st.Age >= steer.StaleAfter+m.cfg.LostAfter, m.deps.Clock.Now().Add(-st.Age)
	}
	return st
}
