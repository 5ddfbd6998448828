package judge

import (
	"fmt"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store/state"
	"consul.internal/test/judge/model"
)

// This file judges the sessions and locks that the servers store (docs/reference/kv.md).

const (
	auditPause = time.Second
	// sessionGrace is the default of session_grace.
	sessionGrace = 10 * time.Second
	// leaderSlack is how long a leader may take for a write that is due. It accepts none during a transfer of the leadership, and
	// several transfers may fail in a row.
	leaderSlack = 7 * time.Second
	// idleLimit is the time without a commit after which the judge no longer knows that the leader can write.
	idleLimit = 3 * time.Second
)

// lockAudit checks the newest state of one datacenter from time to time.
type lockAudit struct {
	*world
	dc      model.Datacenter
	waiting map[timer]time.Duration // when each was first seen
	index   uint64                  // of the state at the last check
	grewAt  time.Duration           // when the index was last seen to change
}

// timer is something that the leader must end after a time. A new leader starts all timers again.
type timer struct {
	what  string
	index uint64 // of the write that has started it
	after time.Duration
	term  string
	era   era
}

func (a *lockAudit) check() {
	s := a.stateOf(a.dc)
	// The state may change between two reads. An ended session never returns, so one that is still stored after the other reads
	// has existed during them. A restore is the exception, and changes the epoch.
	epoch := s.Cluster().Epoch
	var wrong []string
	var timers []timer
	_, sessions := s.Sessions().List(nil)
	for _, session := range sessions {
		reason, grace := reasonToEnd(s, session)
		if _, still := s.Sessions().Get(nil, session.ID); still != nil && reason != "" {
			wrong = append(wrong, fmt.Sprintf("the session %s of %s exists, although %s", session.ID, session.Node, reason))
		}
		timers = append(timers, grace...)
	}
	if _, key := s.Keys().Get(nil, lockKey); key != nil && key.Session != "" {
		_, holder := s.Sessions().Get(nil, key.Session)
		if _, still := s.Keys().Get(nil, lockKey); holder == nil && still == key {
			wrong = append(wrong, fmt.Sprintf("the session %s has ended, and still holds the lock", key.Session))
		}
	}
	if len(wrong) > 0 && s.Cluster().Epoch == epoch {
		a.failIn(Locks, a.dc, "%s", wrong[0])
	}
	for _, d := range s.Keys().Delays(nil) {
		timers = append(timers, timer{what: "the lock delay of " + d.Key, index: d.Index, after: d.Delay})
	}
	if index := s.Index(); index != a.index {
		a.index, a.grewAt = index, a.now()
	}
	a.checkTimers(timers)
}

// reasonToEnd returns why a session should have ended at once, or "". It also returns the timer of a session whose node is silent.
func reasonToEnd(s *state.State, session *kv.Session) (reason string, grace []timer) {
	if _, exists := s.Node(session.Node); !exists {
		return "its node is gone", nil
	}
	for _, id := range session.Checks() {
		switch check, exists := s.Inventory(nil).Check(session.Node, id); {
		case !exists:
			return fmt.Sprintf("its check %s is gone", id), nil
		case check.Status != catalog.Critical:
		case id != catalog.SerfHealth:
			return fmt.Sprintf("its check %s is critical", id), nil
		default:
			what := fmt.Sprintf("the session %s of the silent node %s", session.ID, session.Node)
			grace = append(grace, timer{what: what, index: check.ModifyIndex, after: sessionGrace})
		}
	}
	return "", grace
}

// checkTimers checks that no timer is overdue under one leader.
func (a *lockAudit) checkTimers(timers []timer) {
	former := a.waiting
	a.waiting = map[timer]time.Duration{}
	if len(timers) == 0 || a.now() > a.grewAt+idleLimit {
		return
	}
	term, present := a.leaderTerm(), a.eraOf(a.dc)
	if term == "" || !present.steady {
		return
	}
	for _, t := range timers {
		t.term, t.era = term, present
		since, seen := former[t]
		if !seen {
			since = a.now()
		}
		if a.waiting[t] = since; a.now() > since+t.after+leaderSlack {
			a.failIn(Locks, a.dc, "%s should end after %v, but has lasted since %s under one leader", t.what, t.after, model.Clock(since))
		}
	}
}

// leaderTerm returns the raft term of the datacenter's leader, or "" if it has none that stays.
func (a *lockAudit) leaderTerm() string {
	a.mu.Lock()
	var leader *Agent
	servers := a.servers(a.dc)
	if i := slices.IndexFunc(servers, func(m *machine) bool { return m.leads && !m.frozen && !m.departing }); i >= 0 {
		leader = servers[i].agent
	}
	a.mu.Unlock()
	if leader == nil {
		return ""
	}
	if stats := leader.Store.Stats(); stats["state"] == "Leader" {
		return stats["term"]
	}
	return ""
}
