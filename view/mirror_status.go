package view

import "time"

// MirrorStatus describes where a Mirror gets its names, and how current they are.
type MirrorStatus struct {
	State
	Heard     bool  // a server has confirmed the names at least once, so Age is valid
	Connected bool  // a session is open and has had a heartbeat
	Via       Via   // the session's relay; zero if it has none
	Refused   error // why the last server did not serve the mirror's token, or nil
	// InvalidToken says that the datacenter does not accept the mirror's token.
	InvalidToken bool
	// Unshared is set if this mirror's Relay recently refused a subscriber because the mirror's token may not read all names.
	Unshared bool
	// Behind is the raft index that the servers must reach to catch up with the mirror. It is nonzero only while the servers have
	// older data than the mirror even though they have a leader.
	Behind uint64
	// AwaitsRestore is set while the mirror keeps names of a former cluster, which the new one lacks.
	AwaitsRestore bool
}

// Via identifies a server that forwards the names of another datacenter.
type Via struct {
	Server, Datacenter string
	Forwarded          bool // there is no relay; a hub datacenter forwards the connection itself
}

// unsharedFor is how long MirrorStatus.Unshared and MirrorStatus.Refused stay set after a refusal. A refused subscriber retries
// within this time, so a lasting problem stays visible.
const unsharedFor = 15 * time.Second

// Status returns the state of the mirror for operators.
func (m *Mirror) Status() MirrorStatus {
	fresh := m.freshness()
	m.mu.Lock()
	refused, behind, kept := m.upstream.unserved, m.upstream.awaited.Index, m.restore.kept
	if time.Since(m.upstream.unservedAt) >= unsharedFor {
		refused = nil
	}
	if m.upstream.isNarrow() {
		refused = ErrNarrowToken
	}
	session, held := m.upstream.path(), m.upstream.held != nil
	invalid, unshared := m.index.refused, time.Since(m.downstream.unshared) < unsharedFor
	if last := m.upstream.last.Load(); last != nil && m.upstream.behind() { // the session's heartbeats confirm none of the names
		fresh = m.stateAt(last, time.Now())
	}
	// A server that cannot check the token sends heartbeats, but sends no names.
	if age := m.deps.Clock.Since(m.upstream.confirmed); !m.upstream.serving() && age > m.cfg.StaleAfter {
		fresh.Stale = true
		if !m.upstream.confirmed.IsZero() {
			fresh.Age = max(fresh.Age, age)
		}
	}
	m.mu.Unlock()
	st := MirrorStatus{State: m.judged(fresh, nil), Heard: fresh != State{Stale: true}, Refused: refused, Behind: behind}
	st.InvalidToken, st.Unshared, st.AwaitsRestore = invalid, unshared, kept
	// Require a heartbeat: a relay without an upstream server also accepts sessions, but ends them before the first heartbeat.
	if held || (session != nil && session.beat.Load() != nil) {
		st.Connected, st.Via = true, session.via
	}
	return st
}

// LastHeartbeat returns the cluster that has sent the last heartbeat, or "", and the time of its arrival by the mirror's clock.
func (m *Mirror) LastHeartbeat() (cluster string, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.upstream.beatCluster, m.upstream.beatAt
}
