package store

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

const (
	// forkInterval is the pause between two rounds of questions to the other servers.
	forkInterval = 500 * time.Millisecond
	// rivalSilence is how long a silent server counts as a rival after its last answer or raft message. It exceeds raft's longest
	// pause between attempts.
	rivalSilence = 15 * time.Second
)

// Forks notices when servers hold different histories of the data, and acts on the verdicts of package lineage.
// docs/internals/old-disks.md describes the rules.
//
// fork_gate.go keeps two histories apart, and wakes the rounds in this file. A round asks the other servers (fork_ask.go). This
// server then goes on, stops (stopped.go) or gives way (dropped.go). starting.go and peers_look.go prevent second histories.
type Forks struct {
	s        *Store
	wake     chan struct{} // signals a reason for a round; capacity 1
	deciding chan struct{} // held during a round or an operator's command
	yielding atomic.Bool   // this server is about to drop its history, so no other may give way to it
	dropped  atomic.Pointer[droppedRecord]
	stop     stopState
	start    atomic.Pointer[startGate] // nil once this server has had a leader
	look     atomic.Pointer[peersLook] // nil unless a peers.json keeps raft from starting

	mu      sync.Mutex
	rivals  map[lineage.Machine]*rival // the servers whose raft messages this server refuses
	twins   []string                   // the IDs that have answered at two addresses since the first of the present rivals appeared
	allies  []string                   // the part of droppedRecord.Allies that may still hold the dropped history
	callers []lineage.Machine          // see noteCaller
	open    lineage.Report             // what the last round has found
}

// rival is what a server remembers of another one that holds a different history.
type rival struct {
	heard    time.Time             // its last raft message or answer
	answer   *rpc.RaftHistoryReply // its last answer, or nil
	answered time.Time
}

func newForks(s *Store) *Forks {
	return &Forks{
		s: s, wake: make(chan struct{}, 1), deciding: make(chan struct{}, 1), rivals: map[lineage.Machine]*rival{},
		stop: stopState{s: s, changed: make(chan struct{}, 1)},
	}
}

// refuse records that a server holds another history. answer is nil if a raft message has shown that.
func (f *Forks) refuse(m lineage.Machine, answer *rpc.RaftHistoryReply) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.rivals[m]
	if r == nil {
		if len(f.rivals) >= maxBootstrapServers {
			clear(f.rivals) // the next message or round finds the live ones again
		}
		f.s.logger.Warn("another server holds a different history of the data, because a disk was put back or the cluster was recovered. "+
			`This server ignores it until one of the two gives way; "consul status" says what to do`,
			zap.String("id", m.ID), zap.String("address", m.Address))
		r = new(rival)
		f.rivals[m] = r
	}
	r.heard = time.Now()
	if answer != nil {
		r.answer, r.answered = answer, r.heard
	}
	notify.Signal(f.wake)
}

// accept records that a server holds this history, or none.
func (f *Forks) accept(m lineage.Machine) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.rivals, m)
}

func (f *Forks) refuses(m lineage.Machine) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rivals[m] != nil
}

// recentRivals returns copies of the rivals that were heard within rivalSilence.
func (f *Forks) recentRivals() map[lineage.Machine]rival {
	f.mu.Lock()
	defer f.mu.Unlock()
	recent := map[lineage.Machine]rival{}
	for m, r := range f.rivals {
		if time.Since(r.heard) < rivalSilence {
			recent[m] = *r
		}
	}
	return recent
}

// lock waits until no round or command is in progress. Unless it returns an error, the caller must call unlock.
func (f *Forks) lock(ctx context.Context) error {
	select {
	case f.deciding <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (f *Forks) unlock() { <-f.deciding }

// run holds rounds while this server has a rival or has stopped, or a dropped history is still ahead of the cluster. It returns
// when the store closes.
func (f *Forks) run() {
	for {
		select {
		case <-f.wake:
		case <-f.s.ctx.Done():
			return
		}
		for losses, busy := 0, true; busy; {
			if f.lock(f.s.ctx) != nil {
				return
			}
			losses, busy = f.round(losses)
			f.unlock()
			if !sleep.For(f.s.ctx, forkInterval) {
				return
			}
		}
	}
}

// round asks the other servers once, and acts on their answers. It counts the successive rounds that this history has lost, and
// gives way in the second one. A single round can combine states that never existed together, and knows no twins yet. busy
// reports whether another round is needed.
func (f *Forks) round(lossesBefore int) (losses int, busy bool) {
	n := f.s.node.Load()
	if n == nil {
		return 0, true // a repair is in progress, or a peers.json waits
	}
	f.yielding.Store(lossesBefore > 0)
	defer f.yielding.Store(false)
	m := f.meet(f.s.ctx, n)
	f.stop.update(m, m.followsStopped(n))
	f.releaseAllies(m)
	busy = f.noteRound(m)
	switch {
	case !m.verdict.GivesWay:
		return 0, f.exceedDropped(n, m) || busy
	case lossesBefore == 0:
		return 1, true
	}
	_, _ = f.giveWay(n, m) // an error has ended the store
	return 0, true
}

// meeting is the result of asking the other servers once.
type meeting struct {
	own      *rpc.RaftHistoryReply
	answers  []*rpc.RaftHistoryReply
	outdated []string // the IDs of the servers whose release cannot answer

	self    lineage.Server   // own.Server, with the fields that this server sets
	others  []lineage.Server // the same for answers, followed by the last answers of silent rivals
	verdict lineage.Verdict
}

// meet asks the other servers, updates the list of rivals, and decides.
func (f *Forks) meet(ctx context.Context, n *node) *meeting {
	m := &meeting{own: f.describe(n)}
	m.answers, m.outdated = f.askAll(ctx, n, m.own, f.everyMachine(m.own, f.takeCallers()...))
	m.self = m.own.Server
	for _, r := range m.answers {
		if m.self.Refuses(r.Server) {
			f.refuse(r.Server.Machine(), r)
		} else {
			f.accept(r.Server.Machine())
		}
		m.others = append(m.others, r.Server)
	}
	recent := f.recentRivals()
	twins := f.noteTwins(append(slices.Clone(m.others), m.self), len(recent) > 0)
	for _, machine := range slices.SortedFunc(maps.Keys(recent), compareMachines) {
		r := recent[machine]
		if r.answer != nil && time.Since(r.answered) < rivalSilence && !slices.Contains(m.answers, r.answer) && !m.hasMoved(machine, twins) {
			last := r.answer.Server
			last.Silent = true
			m.others = append(m.others, last)
		}
	}
	dismissed := f.stop.shareDismissals(m)
	m.self.Twin = slices.Contains(twins, m.self.ID)
	for i, s := range m.others {
		m.others[i].Twin, m.others[i].Dismissed = slices.Contains(twins, s.ID), slices.Contains(dismissed, s.ID)
	}
	m.verdict = lineage.Decide(m.self, m.others)
	return m
}

// followsStopped reports whether n's leader has stopped. Its rivals may be out of this server's reach.
func (m *meeting) followsStopped(n *node) bool {
	address, id := n.LeaderWithID()
	leader := lineage.Machine{ID: string(id), Address: string(address)}
	return slices.ContainsFunc(m.answers, func(r *rpc.RaftHistoryReply) bool { return r.Server.Machine() == leader && r.Report.RefusesWrites })
}

// hasMoved reports whether a silent machine's server, which has no twin, answers at another address.
func (m *meeting) hasMoved(silent lineage.Machine, twins []string) bool {
	answers := func(r *rpc.RaftHistoryReply) bool { return r.Server.ID == silent.ID }
	return !slices.Contains(twins, silent.ID) && slices.ContainsFunc(m.answers, answers)
}

// noteTwins returns the IDs that run twice. It remembers them while there are rivals, so that a copy stays a twin when its original
// is switched off.
func (f *Forks) noteTwins(running []lineage.Server, hasRivals bool) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !hasRivals || len(f.twins) >= maxBootstrapServers {
		f.twins = nil
	}
	for i, s := range running {
		twice := slices.ContainsFunc(running[:i], func(o lineage.Server) bool { return o.ID == s.ID })
		if twice && !slices.Contains(f.twins, s.ID) {
			f.twins = append(f.twins, s.ID)
		}
	}
	return slices.Clone(f.twins)
}
