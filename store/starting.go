package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/internal/sleep"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

const (
	// startWait is the longest time for which a starting server waits for the answers of its voters before it votes.
	startWait = 2 * time.Second
	// startInterval is the pause between its questions during that time.
	startInterval = 100 * time.Millisecond
)

// startGate makes a starting server ask the others before it votes, and apply lineage.Floor until it has had a leader.
//
// A refused vote would cost a whole election timeout. The gate therefore delays the server's own requests, and those of newer logs.
// It refuses the other requests, because two delayed candidates with equal logs would split the vote.
type startGate struct {
	asked context.Context // done when all voters have answered, or startWait has passed
	floor atomic.Pointer[voteFloor]
}

// voteFloor is a result of lineage.Floor.
type voteFloor struct {
	term  uint64
	ahead string // the ID of a server
}

var errStillAsking = errors.New("this server has just started, and asks the other servers for newer data before it votes")

// askBeforeVoting closes the gate, unless this server has no other voters to wait for. It must be called before raft starts.
func (f *Forks) askBeforeVoting(voters []string) {
	f.start.Store(nil)
	voters = slices.DeleteFunc(voters, func(id string) bool { return id == f.s.cfg.NodeID })
	if len(voters) == 0 {
		return
	}
	asked, open := context.WithTimeout(f.s.ctx, startWait)
	g := &startGate{asked: asked}
	g.floor.Store(new(voteFloor))
	f.start.Store(g)
	running := f.s.tasks.Go(func() {
		defer open()
		defer f.start.CompareAndSwap(g, nil)
		f.askUntilLed(g, voters, open)
	})
	if !running {
		open()
	}
}

// askUntilLed keeps the floor up to date until raft has a leader. It calls open when all of voters have answered.
func (f *Forks) askUntilLed(g *startGate, voters []string, open func()) {
	var warning logx.Throttle
	for began := time.Now(); f.start.Load() == g; {
		n := f.s.node.Load()
		if n != nil && n.hasLeader() {
			return
		}
		if n != nil {
			ahead := f.updateFloor(g, n, func(id string) {
				if voters = slices.DeleteFunc(voters, func(voter string) bool { return voter == id }); len(voters) == 0 {
					open()
				}
			})
			if ahead != "" && time.Since(began) > rivalSilence && warning.Allow(demoteWarnInterval) {
				f.s.logger.Warn("this server does not campaign, because another server has newer data. Start the missing servers; "+
					"to go on with the older data, stop that server until this one has a leader", zap.String("server", cmp.Or(f.nameOf(ahead), ahead)))
			}
		}
		pause := forkInterval
		if g.asked.Err() == nil {
			pause = startInterval
		}
		if !sleep.For(f.s.ctx, pause) {
			return
		}
	}
}

// updateFloor asks the other servers once, and calls answered after each answer has taken effect. It returns the ID of a server
// whose log keeps this one from campaigning, or "".
func (f *Forks) updateFloor(g *startGate, n *node, answered func(id string)) (ahead string) {
	own := f.describe(n)
	var others []lineage.Server
	floor := new(voteFloor)
	f.askEach(f.s.ctx, n, own, f.everyMachine(own), func(id string, r *rpc.RaftHistoryReply, err error) {
		if err != nil {
			return
		}
		others = append(others, r.Server)
		term, holder := lineage.Floor(own.Server, others)
		if floor = (&voteFloor{term, holder.ID}); term > g.floor.Load().term { // it falls only when all have had their time
			g.floor.Store(floor)
		}
		answered(id)
	})
	g.floor.Store(floor)
	if floor.term <= own.Server.Lineage.Tip.Term {
		return ""
	}
	return floor.ahead
}

// AwaitStart returns when this server may ask for votes. It implements transport.Histories.
func (f *Forks) AwaitStart() {
	if g := f.start.Load(); g != nil {
		<-g.asked.Done()
	}
}

// checkFloor returns an error if this server must not support a candidate whose log ends in the given term.
func (f *Forks) checkFloor(term uint64) error {
	g := f.start.Load()
	if g == nil {
		return nil
	}
	if floor := g.floor.Load(); term < floor.term {
		return fmt.Errorf("server %s supports no log that ends in term %d, because server %s has newer data", f.s.cfg.NodeID, term, floor.ahead)
	}
	return nil
}

// holdVote passes a message on to handle, unless it is a vote request that must wait for the gate.
func (f *Forks) holdVote(call raft.RPC, handle func()) {
	g := f.start.Load()
	candidate, ordinary := candidateOf(call.Command)
	if g == nil || g.asked.Err() != nil || !ordinary {
		handle()
		return
	}
	newer := candidate.Compare(f.s.lineage.current(f.s.node.Load()).Tip) > 0
	delayed := newer && f.s.tasks.Go(func() {
		<-g.asked.Done()
		if err := f.checkFloor(candidate.Term); err != nil {
			call.Respond(nil, err)
			return
		}
		handle()
	})
	if !delayed {
		call.Respond(nil, errStillAsking)
	}
}

// candidateOf returns the end of the log of a server that asks for a vote. ordinary is false for a transfer of leadership, and for
// other messages.
func candidateOf(request any) (end lineage.Mark, ordinary bool) {
	switch in := request.(type) {
	case *raft.RequestPreVoteRequest:
		return lineage.Mark{Index: in.LastLogIndex, Term: in.LastLogTerm}, true
	case *raft.RequestVoteRequest:
		return lineage.Mark{Index: in.LastLogIndex, Term: in.LastLogTerm}, !in.LeadershipTransfer
	}
	return end, false
}
