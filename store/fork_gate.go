package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

// This file keeps two histories apart until one gives way. Its exported methods implement transport.Histories.

// leaderLog is what a leader sends about its log.
type leaderLog struct {
	Lineage  lineage.Lineage
	Previous lineage.Mark // the entry before those in the message; zero if it was compacted
}

// Lineage returns the encoded leaderLog of this server.
func (f *Forks) Lineage(previous uint64) []byte {
	n := f.s.node.Load()
	raw, _ := cbor.Marshal(leaderLog{f.s.lineage.current(n), f.s.lineage.entry(n, previous)}) // numbers always encode
	return raw
}

// decodeLeaderLog returns what a leader has sent, or nil.
func decodeLeaderLog(raw []byte) *leaderLog {
	var l leaderLog
	if len(raw) == 0 || cbor.Unmarshal(raw, &l) != nil || len(l.Lineage.Marks) > lineage.MaxMarks {
		return nil
	}
	return &l
}

func senderOf(h raft.RPCHeader) lineage.Machine {
	return lineage.Machine{ID: string(h.ID), Address: string(h.Addr)}
}

// CheckSender returns an error if a server is known to hold another history.
func (f *Forks) CheckSender(h raft.RPCHeader) error {
	sender := senderOf(h)
	rival := f.refuses(sender)
	if rival {
		f.refuse(sender, nil) // starts a round, which also notices if that server has given way
	}
	if rival || f.isAlly(sender.ID) {
		return fmt.Errorf("server %s holds another history of the data, because a disk was put back or the cluster was recovered; "+
			`"consul status" says what to do`, f.s.cfg.NodeID)
	}
	return nil
}

// CheckHeartbeat is like CheckSender. A recovered server also keeps its term from a leader with a lower one, which would step down.
// That leader may hold another history, and only its next entries show that.
func (f *Forks) CheckHeartbeat(in *raft.AppendEntriesRequest) error {
	if n := f.s.node.Load(); n != nil && in.Term < n.CurrentTerm() {
		if own, _ := f.s.lineage.both(); own.Recovery.Time != 0 {
			return errors.New("the heartbeat has an earlier term than this recovered server")
		}
	}
	return f.CheckSender(in.RPCHeader)
}

// address is like Deps.Address, but ignores the address of a rival. That machine may be a copy which has taken its original's place
// in the gossip pool.
func (f *Forks) address(id raft.ServerID) (string, bool) {
	address, ok := f.s.deps.Address(id)
	return address, ok && !f.refuses(lineage.Machine{ID: string(id), Address: address})
}

// CheckEntries returns an error unless a leader's entries continue this server's history.
func (f *Forks) CheckEntries(in *raft.AppendEntriesRequest, sent []byte) error {
	n := f.s.node.Load()
	if sent == nil && n != nil && in.PrevLogEntry >= n.LastIndex() && in.PrevLogTerm >= n.CurrentTerm() {
		return f.CheckSender(in.RPCHeader) // the usual message of a pipeline, which replaces nothing
	}
	leader := decodeLeaderLog(sent)
	entries := []lineage.Mark{{Index: in.PrevLogEntry, Term: in.PrevLogTerm}}
	if leader != nil && leader.Previous.Compare(entries[0]) == 0 {
		entries[0] = leader.Previous
	}
	for _, e := range in.Entries {
		m, _ := markOf(e)
		entries = append(entries, m)
	}
	return f.checkLeader(n, in.RPCHeader, in.Term, leader, entries)
}

// CheckSnapshot returns an error unless a leader's snapshot belongs to this server's history.
func (f *Forks) CheckSnapshot(in *raft.InstallSnapshotRequest, sent []byte) error {
	end := lineage.Mark{Index: in.LastLogIndex, Term: in.LastLogTerm}
	return f.checkLeader(f.s.node.Load(), in.RPCHeader, in.Term, decodeLeaderLog(sent), []lineage.Mark{end})
}

// checkLeader judges a message of a leader, which shows that its log contains entries. leader is nil for a pipeline, and for
// an unsupported release.
func (f *Forks) checkLeader(n *node, from raft.RPCHeader, term uint64, leader *leaderLog, entries []lineage.Mark) error {
	self := f.server(n)
	own := self.Lineage
	current := term >= own.Term // raft ignores a deposed leader, whose last entries may well differ
	contradicts := func(e lineage.Mark) bool {
		switch {
		case f.s.lineage.entry(n, e.Index).Collides(e):
			return true
		case e.Index == 0 || !current:
			return false
		case e.Index > own.Committed:
			return e.Term < own.LastMark(own.Committed).Term // terms never fall
		}
		return own.Excludes(e)
	}
	switch {
	case slices.ContainsFunc(entries, contradicts), leader != nil && self.Refuses(lineage.Server{Lineage: leader.Lineage, HasLeader: true}):
		f.refuse(senderOf(from), nil)
	case leader == nil || !current:
	case leader.Lineage.Tip.Index < own.Committed:
		// Either the network has delayed this message, or the leader was resumed from an image and has not written since.
		return errors.New("the leader's log ends before entries that this server knows to be committed")
	default:
		f.accept(senderOf(from))
		if err := f.CheckSender(from); err != nil {
			return err
		}
		f.s.lineage.inherit(leader.Lineage.Recovery)
	}
	return f.CheckSender(from)
}

// Installing keeps the known commit index from growing until done is called. raft applies a snapshot before Installed replaces the
// lineage, and the tail of the former log must not seem committed meanwhile.
func (f *Forks) Installing() (done func()) {
	known := f.s.lineage.current(f.s.node.Load()).Committed
	f.s.lineage.ceiling.Store(&known)
	return func() { f.s.lineage.ceiling.Store(nil) }
}

// Installed takes over the lineage of the leader whose snapshot has replaced this server's log.
func (f *Forks) Installed(in *raft.InstallSnapshotRequest, sent []byte) {
	tip := lineage.Mark{Index: in.LastLogIndex, Term: in.LastLogTerm}
	l := lineage.Lineage{Start: tip, Tip: tip}
	if leader := decodeLeaderLog(sent); leader != nil {
		l = leader.Lineage.Through(tip)
	}
	f.s.lineage.reset(replayResult{lineage: l})
	f.s.lineage.save(tip.Index)
}

// checkNewServer returns an error if the leader must not send its log to a machine.
func (f *Forks) checkNewServer(ctx context.Context, m lineage.Machine) error {
	n := f.s.node.Load()
	own := f.describe(n)
	r, err := f.ask(ctx, n, own, m)
	switch {
	case err != nil:
		return fault.Newf(fault.Unavailable, "could not ask server %s which history of the data it holds: %w", m.ID, err)
	case r.Server.Address != m.Address:
		return fault.Newf(fault.Unavailable, "server %s has answered at %s, and not at %s", m.ID, r.Server.Address, m.Address)
	case own.Server.Admits(r.Server):
		return f.checkOriginal(ctx, n, own, r.Server)
	case own.Server.Refuses(r.Server):
		f.refuse(m, r)
	}
	return fault.Newf(fault.Conflict,
		`server %s was not added, because it holds another history of the data or has begun a recovery; see "consul status"`, m.ID)
}

// checkOriginal returns an error if a newcomer knows this server at another address, and a server with this ID answers there. This
// server may then be a copy, which must not take over the cluster of its original.
func (f *Forks) checkOriginal(ctx context.Context, n *node, own *rpc.RaftHistoryReply, newcomer lineage.Server) error {
	original := lineage.Machine{ID: own.Server.ID, Address: newcomer.Addresses[own.Server.ID]}
	if original.Address == "" || original == own.Server.Machine() {
		return nil
	}
	_, err := f.ask(ctx, n, own, original)
	switch {
	case ctx.Err() != nil: // an interrupted question does not show that the address is vacant
		return fault.Newf(fault.Unavailable, "server %s was not added, because the search for a twin of this server at %s was interrupted: %w",
			newcomer.ID, original.Address, context.Cause(ctx))
	case err != nil:
		return nil // this server has moved
	}
	return fault.Newf(fault.Conflict, "server %s was not added, because it belongs to the twin of this server at %s; switch one twin off",
		newcomer.ID, original.Address)
}
