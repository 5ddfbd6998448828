package view

import (
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/steer"
)

// judge keeps the verdict on a mirror's datacenter. The caller holds the mirror's mu, except for lostAt.
type judge struct {
	published atomic.Pointer[judgement] // a copy for lostAt; nil for the own datacenter

	datacenter string
	lostAfter  time.Duration // see MirrorConfig.LostAfter
	relayed    bool          // see MirrorConfig.Relayed
	heartbeat  time.Duration
	clock      boottime.Clock
	log        *zap.Logger
	onLost     func()
	onChange   func(datacenter string, v steer.Verdict) // see MirrorDeps.Judged

	judgement
	reported bool // the verdict that was last logged and passed to onChange
}

// judgement is the state from which the verdict at any later time follows.
type judgement struct {
	steer.Verdict
	heard time.Time // when a server last said how the datacenter is doing
}

func newJudge(cfg MirrorConfig, deps MirrorDeps, onLost func()) judge {
	return judge{
		datacenter: cfg.Datacenter, lostAfter: cfg.LostAfter, relayed: cfg.Relayed, heartbeat: cfg.Heartbeat,
		clock: deps.Clock, log: deps.Logger, onLost: onLost, onChange: deps.Judged,
	}
}

// open starts from the verdict of the agent's last run.
func (j *judge) open(saved steer.Verdict) {
	j.Verdict, j.reported = saved, saved.Lost
	j.LastCurrent = j.clock.FromWall(j.LastCurrent)
	if !j.Lost {
		j.Excuse(j.clock.Now().Add(-steer.StaleAfter))
	}
	j.publish()
}

// advance brings v up to date.
func (j *judge) advance(v *judgement, now time.Time) {
	blind := j.relayed && now.Sub(v.heard) > j.heartbeat+lateEnd
	v.Advance(now, j.lostAfter, blind)
}

// publish copies the judgement for lostAt, if it has changed.
func (j *judge) publish() {
	if known := j.published.Load(); j.lostAfter != 0 && (known == nil || *known != j.judgement) {
		j.published.Store(new(j.judgement))
	}
}

// lostAt reports whether verdict would call the datacenter lost. It needs no lock.
func (j *judge) lostAt(now time.Time) bool {
	known := j.published.Load()
	if known == nil {
		return false
	}
	v := *known
	j.advance(&v, now)
	return v.Lost
}

// verdict returns the verdict at a time of MirrorDeps.Clock. It needs no timer, because nobody sees it without advancing it.
func (j *judge) verdict(now time.Time) *steer.Verdict {
	if j.lostAfter == 0 {
		return &j.Verdict
	}
	j.advance(&j.judgement, now)
	j.publish()
	if j.Lost == j.reported {
		return &j.Verdict
	}
	j.reported = j.Lost
	if j.Lost {
		j.log.Warn("a datacenter is lost: its names are stale, and failover passes over it; check it with \"consul members -wan\"",
			zap.String("datacenter", j.datacenter))
		j.onLost()
	} else {
		j.log.Info("a lost datacenter is current again and counts for failover", zap.String("datacenter", j.datacenter))
	}
	if j.onChange != nil {
		j.onChange(j.datacenter, steer.Verdict{Lost: j.Lost, LastCurrent: j.clock.Wall(j.Since())})
	}
	return &j.Verdict
}

// noteHeartbeat updates the verdict. A relay's heartbeat that does not confirm the datacenter tells for how long that
// has been silent.
func (j *judge) noteHeartbeat(confirms bool, asOf time.Time) {
	now := j.clock.Now()
	v := j.verdict(now)
	switch {
	case confirms:
		v.Confirm(now, asOf)
		if j.relayed {
			v.Excuse(time.Time{})
		}
	case j.relayed:
		v.Excuse(asOf)
	}
	j.heard = now
	j.verdict(now)
}

// noteEnd updates the verdict after a session has ended or could not be opened. A server that does not know the
// datacenter shows that the silence is not this agent's.
func (j *judge) noteEnd(err error) {
	now := j.clock.Now()
	if j.relayed && errors.Is(err, fault.NotFound) {
		if now.Sub(j.heard) > maxSilence && !j.Lost {
			j.Excuse(now.Add(-steer.StaleAfter)) // the server may just have started
		}
		j.heard = now
	}
	j.verdict(now)
}

// judged adds the verdict to the state of v, which may be nil. A name that is left from a former cluster is lost
// too, however current the new cluster is.
func (m *Mirror) judged(st State, v *value) State {
	if m.cfg.LostAfter == 0 {
		return st
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	verdict := m.judge.verdict(m.deps.Clock.Now())
	st.Lost, st.LastCurrent = verdict.Lost, verdict.LastCurrent
	if st.LastCurrent.IsZero() { // this agent has only its server's word
		st.LastCurrent = verdict.Since()
	}
	if v != nil && m.restore.isFormer(v.position.Cluster) {
		st.Lost, st.LastCurrent = st.Lost || st.Age >= steer.StaleAfter+m.cfg.LostAfter, m.deps.Clock.Now().Add(-st.Age)
	}
	return st
}
