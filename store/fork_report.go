package store

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

// This file tells operators about two histories.

// noteRound keeps what a round has found for Reports. It reports whether this server still has a rival, or has stopped.
func (f *Forks) noteRound(m *meeting) bool {
	var rivals, outdated []string
	for machine := range f.recentRivals() {
		if slices.Contains(m.outdated, machine.ID) {
			outdated = append(outdated, machine.ID)
		} else {
			rivals = append(rivals, machine.ID)
		}
	}
	missing := m.verdict.Missing()
	if len(rivals) == 0 {
		missing = slices.DeleteFunc(f.stop.waitsFor(), func(id string) bool { return id == m.self.ID })
	}
	open := lineage.Report{Rivals: f.names(m, rivals), Missing: f.names(m, missing), Outdated: f.names(m, outdated)}
	open.Ours, open.Theirs = f.sides(m)
	if kept := f.awaitsKept(m); kept != "" && f.s.disk != nil {
		open.AwaitsKept = &lineage.Awaited{Server: f.nameIn(m, kept), Record: filepath.Join(f.s.disk.dir, droppedFile)}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open = open
	return len(rivals)+len(outdated) > 0 || f.stop.isStopped()
}

// sides describes both histories of a meeting.
func (f *Forks) sides(m *meeting) (ours, theirs *lineage.Side) {
	stopped := func(s lineage.Server) bool {
		if s.Machine() == m.self.Machine() {
			return f.stop.isStopped()
		}
		return s.Silent || slices.ContainsFunc(m.answers, func(r *rpc.RaftHistoryReply) bool {
			return r.Server.Machine() == s.Machine() && r.Report.RefusesWrites
		})
	}
	return m.verdict.Describe(func(id string) string { return f.nameIn(m, id) }, stopped)
}

// names returns the sorted node names of ids.
func (f *Forks) names(m *meeting, ids []string) (names []string) {
	for _, id := range ids {
		names = append(names, f.nameIn(m, id))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// nameIn returns a server's node name, or else its ID. A server with an old disk may know the name only from the others.
func (f *Forks) nameIn(m *meeting, id string) string {
	name := cmp.Or(f.nameOf(id), f.stop.nameOf(id))
	for _, r := range m.answers {
		name = cmp.Or(name, r.Names[id])
	}
	return cmp.Or(name, id)
}

// nameOf returns a server's node name from the pool or the catalog, or "".
func (f *Forks) nameOf(id string) string {
	for _, c := range f.s.deps.Pool() {
		if c.ID == id {
			return c.Name
		}
	}
	if node, ok := f.s.state.Node(id); ok {
		return node.Name
	}
	return ""
}

func (f *Forks) report() lineage.Report {
	f.mu.Lock()
	r := f.open
	f.mu.Unlock()
	r.Node, r.Saved = cmp.Or(f.nameOf(f.s.cfg.NodeID), f.s.cfg.NodeID), f.savedHistories()
	r.Redundant = f.redundantOf(r.Saved)
	r.RefusesWrites, r.DiskFails = f.stop.isStopped(), f.s.gate.IsShut()
	r.WaitingPeers, r.RefusedPeers = f.s.raftFile(lineage.PeersFile), f.s.raftFile(lineage.RefusedPeersFile)
	return r
}

// raftFile returns the path of a file in raft's directory, or "" if it does not exist.
func (s *Store) raftFile(name string) string {
	if s.disk == nil {
		return ""
	}
	path := filepath.Join(s.disk.dir, name)
	if _, err := os.Lstat(path); err != nil {
		return ""
	}
	return path
}

// Reports returns the reports of those live servers that have something to say, ordered by name.
func (f *Forks) Reports(ctx context.Context) lineage.Reports {
	n := f.s.node.Load()
	own, machines := f.describe(n), f.inPool()
	if f.stop.isStopped() { // otherwise a dead voter would delay every report
		machines = f.everyMachine(own)
	}
	answers, _ := f.askAll(ctx, n, own, machines)
	reports := lineage.Reports{f.report()}
	for _, r := range answers {
		if !strings.EqualFold(r.Datacenter, f.s.cfg.Datacenter) {
			r.Report.OtherDatacenter = r.Datacenter
		}
		reports = append(reports, r.Report)
	}
	slices.SortStableFunc(reports, func(a, b lineage.Report) int { return strings.Compare(a.Node, b.Node) })
	return slices.DeleteFunc(reports, func(r lineage.Report) bool { return len(r.Conditions()) == 0 })
}
