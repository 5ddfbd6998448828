package lineage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/model/condition"
)

// The files of a recovery, in the directory raft of a server's data.
const (
	PeersFile        = "peers.json"
	RefusedPeersFile = "peers.json.refused"
)

// Report is what one server has to tell an operator about the histories of its cluster. It lists servers by node name.
type Report struct {
	Node string
	// Saved lists the paths of the snapshots in which this server has saved a history that it dropped.
	Saved []string `json:",omitempty"`
	// Redundant lists those of Saved that contain no write which the kept history lacks.
	Redundant []string `json:",omitempty"`
	// Rivals lists the servers that hold another history.
	Rivals []string `json:",omitempty"`
	// Missing lists the voters that could decide which history stays.
	Missing []string `json:",omitempty"`
	// RefusesWrites is set while this server has stopped because of another history.
	RefusesWrites bool `json:",omitempty"`
	// Ours and Theirs describe this server's history and the rival one.
	Ours, Theirs *Side `json:",omitempty"`
	// AwaitsKept is set while this server has given way, and only servers of the dropped history answer.
	AwaitsKept *Awaited `json:",omitempty"`
	// Outdated lists the servers that have led another history, and whose release cannot give way.
	Outdated []string `json:",omitempty"`
	// DiskFails is set while the server cannot add to its history, because its disk is full or hangs.
	DiskFails bool `json:",omitempty"`
	// OtherDatacenter is the server's datacenter, if it differs from that of the server that has collected the reports.
	OtherDatacenter string `json:",omitempty"`
	// WaitingPeers and RefusedPeers are the paths of PeersFile and RefusedPeersFile, if these exist.
	WaitingPeers, RefusedPeers string `json:",omitempty"`
}

// Awaited is the server that another one has given way to, and the path of the file that records this.
type Awaited struct{ Server, Record string }

// Side describes one of two histories to an operator.
type Side struct {
	// Servers lists the holders. A name is followed by the address if the server may be a copy, or may have one.
	Servers []string
	// Since is the first log entry that the other history lacks, or 0 if that is unknown.
	Since uint64 `json:",omitempty"`
	// Index and LastWrite belong to the last log entry. The time comes from the clock of that history's leader, and is zero if unknown.
	Index     uint64
	LastWrite time.Time `json:",omitzero"`
	// Recovered is set if the history has come from a recovery that the other one lacks.
	Recovered bool `json:",omitempty"`
	// TakesWrites is set if one of the servers has a leader, and has not stopped.
	TakesWrites bool `json:",omitempty"`
}

// Describe returns both sides of a verdict, or nil without a rival. name returns the node name of an ID.
func (v Verdict) Describe(name func(id string) string, stopped func(Server) bool) (ours, theirs *Side) {
	if v.Theirs == nil {
		return nil, nil
	}
	describe := func(holders side, rival Server) *Side {
		newest := holders.newest()
		out := &Side{Index: newest.Lineage.Tip.Index, Recovered: recoveredSince(newest, rival)}
		out.Since, _ = firstDifference(newest.Lineage, rival.Lineage)
		if at := newest.Lineage.Tip.Time; at != 0 {
			out.LastWrite = time.Unix(0, at).UTC()
		}
		for _, s := range holders {
			label := name(s.ID)
			if s.Twin || isCopy(s, rival) {
				label += " at " + s.Address
			}
			out.Servers = append(out.Servers, label)
			out.TakesWrites = out.TakesWrites || (s.HasLeader && !stopped(s))
		}
		slices.Sort(out.Servers)
		return out
	}
	return describe(v.Ours, side(v.Theirs).newest()), describe(v.Theirs, side(v.Ours).newest())
}

// String returns the facts as a sentence without its full stop.
func (s *Side) String() string {
	recovered, entries, writes := "", fmt.Sprint("ends with log entry ", s.Index), "takes no writes"
	if s.Recovered {
		recovered = " comes from a recovery,"
	}
	if s.Since > 0 && s.Since <= s.Index {
		entries = fmt.Sprintf("has its own log entries %d to %d", s.Since, s.Index)
	}
	if !s.LastWrite.IsZero() {
		entries += " (last write or election: " + s.LastWrite.UTC().Format("2006-01-02 15:04:05 MST") + ")"
	}
	if s.TakesWrites {
		writes = "takes writes"
	}
	return fmt.Sprintf("The history of %s%s %s, and %s", list(s.Servers), recovered, entries, writes)
}

// Handover is the result of "consul operator raft give-way", or of its dry run.
type Handover struct {
	Node          string
	Dropped, Kept *Side
	// Allies lists the other servers that hold the dropped history.
	Allies []string
	// Needed lists the voters of the kept history that cannot vote, if that history has no quorum without them.
	Needed []string `json:",omitempty"`
	// Saved is the path of the snapshot with the dropped history. It is "" for a dry run.
	Saved string `json:",omitempty"`
}

// Reports are the reports of a datacenter's servers.
type Reports []Report

// Conditions returns the faults in all reports. It lists two histories once, although each of their servers reports them.
func (rs Reports) Conditions() (l condition.List) {
	var covered []string
	for _, r := range rs {
		for _, c := range r.Conditions() {
			if c.Code == condition.TwoHistories.Code {
				if !slices.ContainsFunc(c.Subjects, func(name string) bool { return !slices.Contains(covered, name) }) {
					continue
				}
				covered = append(covered, c.Subjects...)
			}
			l = append(l, c)
		}
	}
	return l
}

// Conditions returns the faults in r.
func (r Report) Conditions() (l condition.List) {
	if r.DiskFails {
		l.Add(condition.ServerDiskFails.With(r.Node).About(r.Node), "the disk of server %s is full or hangs, so that server takes no part in the cluster", r.Node)
	}
	switch {
	case len(r.Rivals) > 0:
		l = append(l, r.twoHistories())
	case r.RefusesWrites && len(r.Missing) > 0:
		l.Add(condition.HistoryStopped.With(list(r.Missing), r.Node).About(r.Node),
			"server %s has met another history of the data that has outgrown its own, so it refuses writes", r.Node)
	}
	if a := r.AwaitsKept; a != nil {
		l.Add(condition.KeptHistoryMissing.With(a.Server, r.Node, a.Record).About(r.Node),
			"server %s has given way to server %s, which does not answer, and does not return to its former history", r.Node, a.Server)
	}
	for _, name := range r.Outdated {
		l.Add(condition.HistoryOfOldRelease.With(name),
			"server %s does not follow server %s, which has led another history of the data and runs a release that cannot give way",
			r.Node, name)
	}
	if r.OtherDatacenter != "" {
		l.Add(condition.ServerOfOtherDatacenter.With(r.Node).About(r.Node),
			"server %s has datacenter = %q, but still belongs to this cluster. While it leads, the other agents count as failed, "+
				"and their services leave DNS", r.Node, r.OtherDatacenter)
	}
	for _, path := range r.Saved {
		if slices.Contains(r.Redundant, path) {
			l.Add(condition.RecoverySuperseded.With(r.Node, path),
				"server %s has given up its recovery, because another server already had a leader and all of its data. "+
					"No write was undone. Its former state is saved there in %s", r.Node, path)
			continue
		}
		l.Add(condition.HistoryDropped.With(r.Node, path),
			"server %s has dropped its history of the data for that of the other servers, "+
				"because a disk was put back or the cluster was recovered. Writes, deletions and restores that only it had are undone. "+
				"Its former state is saved there in %s", r.Node, path)
	}
	if r.WaitingPeers != "" {
		l.Add(condition.RecoveryWaits.With(r.Node, r.WaitingPeers).About(r.Node),
			"a recovery waits on server %s: %s replaces the voters when the server starts, unless it finds a leader within seconds",
			r.Node, r.WaitingPeers)
	}
	if r.RefusedPeers != "" {
		l.Add(condition.RecoveryRefused.With(r.Node, r.RefusedPeers).About(r.Node),
			"server %s has refused its recovery, because its cluster has a leader. "+
				"It has a new address and may be a copy, so it stays out of the cluster while %s exists", r.Node, r.RefusedPeers)
	}
	return l
}

func (r Report) twoHistories() condition.Condition {
	problem := condition.TwoHistories.With(cmp.Or(list(r.Missing), "all servers"))
	text := fmt.Sprintf("server %s holds another history of the data than %s, because a disk was put back or copied, "+
		"or the cluster was recovered", r.Node, list(r.Rivals))
	subjects, down := append(slices.Clone(r.Rivals), r.Node), r.RefusesWrites
	if r.Ours != nil && r.Theirs != nil {
		text += fmt.Sprintf(". %s. %s", r.Ours, r.Theirs)
		subjects, down = slices.Concat(subjects, r.Ours.Servers, r.Theirs.Servers), !r.Ours.TakesWrites && !r.Theirs.TakesWrites
		if r.Ours.TakesWrites && r.Theirs.TakesWrites {
			text, down = text+". Writes are being lost, because only one history can stay", true
		}
	} else if down {
		text += "; it refuses writes meanwhile"
	}
	if down {
		problem = problem.As(condition.Down)
	}
	slices.Sort(subjects)
	return condition.Condition{Problem: problem.About(slices.Compact(subjects)...), Text: text}
}

func list(names []string) string { return strings.Join(names, ", ") }
