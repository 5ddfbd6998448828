package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/model/lineage"
)

// This file keeps two histories apart until one gives way. Its exported methods implement transport.Histories.

// allyPause is how long a server that has given way refuses the other holders of its former history. They give way within a few
// rounds, and must not fill this server's log again before that.
const allyPause = 10 * time.Second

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

// CheckSender returns an error if a server is known to hold another history.
func (f *Forks) CheckSender(id raft.ServerID) error {
	f.mu.Lock()
	_, rival := f.refused[string(id)]
	ally := slices.Contains(f.allies, string(id)) && time.Since(f.gaveWay) < allyPause
	f.mu.Unlock()
	if rival {
		f.setRefused(string(id), true) // starts a round, which also notices if that server has given way
	}
	if rival || ally {
		return fmt.Errorf("server %s holds another history of the data, because a disk was put back or the cluster was recovered; "+
			`"consul status" says what to do`, f.s.cfg.NodeID)
	}
	return nil
}

// CheckEntries returns an error unless a leader's entries continue this server's history.
func (f *Forks) CheckEntries(in *raft.AppendEntriesRequest, sent []byte) error {
	n := f.s.node.Load()
	if sent == nil && n != nil && in.PrevLogEntry >= n.LastIndex() && in.PrevLogTerm >= n.CurrentTerm() {
		return f.CheckSender(raft.ServerID(in.ID)) // the usual message of a pipeline, which replaces nothing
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
	return f.checkLeader(n, string(in.ID), in.Term, leader, entries)
}

// CheckSnapshot returns an error unless a leader's snapshot belongs to this server's history.
func (f *Forks) CheckSnapshot(in *raft.InstallSnapshotRequest, sent []byte) error {
	end := lineage.Mark{Index: in.LastLogIndex, Term: in.LastLogTerm}
	return f.checkLeader(f.s.node.Load(), string(in.ID), in.Term, decodeLeaderLog(sent), []lineage.Mark{end})
}

// checkLeader judges a message of the leader id, which shows that its log contains entries. leader is nil for a pipeline, and for
// release 0.5.0.
func (f *Forks) checkLeader(n *node, id string, term uint64, leader *leaderLog, entries []lineage.Mark) error {
	own := f.s.lineage.current(n)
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
	case slices.ContainsFunc(entries, contradicts), leader != nil && lineage.Fork(own, leader.Lineage) > 0:
		f.setRefused(id, true)
	case leader == nil || !current:
	case leader.Lineage.Tip.Index < own.Committed:
		// Either the network has delayed this message, or the leader was resumed from an image and has not written since.
		return errors.New("the leader's log ends before entries that this server knows to be committed")
	default:
		f.setRefused(id, false)
		if err := f.CheckSender(raft.ServerID(id)); err != nil {
			return err
		}
		f.s.lineage.inherit(leader.Lineage.Recovery)
	}
	return f.CheckSender(raft.ServerID(id))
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

// checkNewServer returns an error if a server that is about to be added holds another history.
func (f *Forks) checkNewServer(ctx context.Context, id string) error {
	n := f.s.node.Load()
	own := f.describe(n)
	r, err := f.ask(ctx, n, own, id)
	switch {
	case errors.Is(err, fault.NotFound): // an earlier release, which does not know the operation
		return nil
	case err != nil:
		return fault.Newf(fault.Unavailable, "could not ask server %s which history of the data it holds: %w", id, err)
	case r.Server.Collides || lineage.Fork(own.Server.Lineage, r.Server.Lineage) > 0:
		f.setRefused(id, true)
		return fault.Newf(fault.Conflict, "server %s was not added, because it holds another history of the data; see \"consul status\"", id)
	}
	return nil
}

// checkWrite returns an error while this server's history is bound to be dropped.
func (f *Forks) checkWrite() error {
	if !f.doomed.Load() {
		return nil
	}
	return fault.Newf(fault.Unavailable, "this leader refuses writes, because other servers hold a later history of the data, "+
		`which would replace them; "consul status" says what to do`)
}
