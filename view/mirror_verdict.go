package view

import (
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/steer"
)

// judge decides whether a mirror's datacenter is lost, so that failover skips it. The caller of every method except lostAt holds
// the mirror's mu.
type judge struct {
	published atomic.Pointer[judgement] // lock-free copy for lostAt; nil for the local datacenter

	datacenter string
	lostAfter  time.Duration // how long the mirror may be stale before the datacenter is lost
	relayed    bool          // the names arrive through the local servers
	heartbeat  time.Duration
	clock      boottime.Clock
	log        *zap.Logger
	onLost     func()
	onChange   func(datacenter string, v steer.Verdict) // called when the datacenter is lost or recovers

	judgement
	opened   time.Time
	reported bool // value of Lost that was last logged and passed to onChange
}

// judgement holds the state needed to compute whether the datacenter is lost at any later time.
type judgement struct {
	steer.Verdict
	heard time.Time // when a server last reported on the datacenter's state
}

func newJudge(cfg MirrorConfig, deps MirrorDeps, onLost func()) judge {
	return judge{
		datacenter: cfg.Datacenter, lostAfter: cfg.LostAfter, relayed: cfg.Relayed, heartbeat: cfg.Heartbeat,
		clock: deps.Clock, log: deps.Logger, onLost: onLost, onChange: deps.Judged,
	}
}

// open initializes j from the steer.Verdict that the agent's last run saved.
func (j *judge) open(saved steer.Verdict) {
	j.Verdict, j.reported = saved, saved.Lost
	j.LastCurrent = j.clock.FromWall(j.LastCurrent)
	if j.opened = j.clock.Now(); !j.Lost {
		j.Excuse(j.opened.Add(-steer.StaleAfter))
	}
	j.publish()
}

// noteSession records that a server has accepted a session, and the slack of its path.
func (j *judge) noteSession(slack time.Duration) {
	j.excuseNewcomer(j.opened.Add(slack - steer.StaleAfter))
}

// excuseNewcomer gives more time to a datacenter that has never been current. On a far path, its first names need more than
// lostAfter, because it must itself connect to the primary to resolve the token.
func (j *judge) excuseNewcomer(until time.Time) {
	latest := j.opened.Add(roundtrip.MaxSlack - steer.StaleAfter)
	if v := j.verdict(j.clock.Now()); v.LastCurrent.IsZero() && !v.Lost && until.After(v.Since()) && !until.After(latest) {
		v.Excuse(until)
		j.publish()
	}
}

// advance brings v up to date.
func (j *judge) advance(v *judgement, now time.Time) {
	blind := j.relayed && now.Sub(v.heard) > j.heartbeat+lateEnd
	v.Advance(now, j.lostAfter, blind)
}

// publish stores a copy of j.judgement for the lock-free lostAt, if the judgement has changed.
func (j *judge) publish() {
	if known := j.published.Load(); j.lostAfter != 0 && (known == nil || *known != j.judgement) {
		j.published.Store(new(j.judgement))
	}
}

// lostAt reports whether the datacenter counts as lost at now. Unlike the verdict method, it needs no lock.
func (j *judge) lostAt(now time.Time) bool {
	known := j.published.Load()
	if known == nil {
		return false
	}
	v := *known
	j.advance(&v, now)
	return v.Lost
}

// verdict returns the decision whether the datacenter is lost at now, which must come from MirrorDeps.Clock. No timer is needed,
// because every read brings the decision up to date.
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
		j.log.Info("a lost datacenter is current again and is eligible for failover", zap.String("datacenter", j.datacenter))
	}
	if j.onChange != nil {
		j.onChange(j.datacenter, steer.Verdict{Lost: j.Lost, LastCurrent: j.clock.Wall(j.Since())})
	}
	return &j.Verdict
}

// noteHeartbeat updates the datacenter's lost state after a heartbeat. If confirms is true, the datacenter was current at asOf. If
// it is false and the heartbeat comes from a relay, the datacenter has been unresponsive since asOf.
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

// noteEnd updates the datacenter's lost state after a session has ended or failed to open. A fault.NotFound from a local server
// counts against the datacenter, because the reply shows that this agent's own connection works.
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

// judged returns st with Lost and LastCurrent filled in. v is the value that st describes, or nil. If v comes from a cluster that
// has been replaced, v's age alone can set Lost, even while the new cluster is current.
func (m *Mirror) judged(st State, v *value) State {
	if !m.cfg.remote() {
		return st
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	verdict := m.judge.verdict(m.deps.Clock.Now())
	st.Lost, st.LastCurrent = verdict.Lost, verdict.LastCurrent
	if st.LastCurrent.IsZero() { // this agent never saw the datacenter current, so rely on its server's report
		st.LastCurrent = verdict.Since()
	}
	if v != nil && m.restore.isFormer(v.position.Cluster) {
		st.Lost, st.LastCurrent = st.Lost || st.Age >= steer.StaleAfter+m.cfg.LostAfter, m.deps.Clock.Now().Add(-st.Age)
	}
	return st
}
