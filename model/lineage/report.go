package lineage

import (
	"cmp"
	"strings"

	"consul.internal/model/condition"
)

// Report is what one server has to tell an operator about the histories of its cluster. It lists servers by node name.
type Report struct {
	Node string
	// Saved lists the paths of the snapshots in which this server has saved a history that it dropped.
	Saved []string `json:",omitempty"`
	// Rivals lists the servers that hold another history, while it is not decided which one stays.
	Rivals []string `json:",omitempty"`
	// Missing lists the voters that could decide that.
	Missing []string `json:",omitempty"`
	// RefusesWrites is set while this server's history cannot get a majority.
	RefusesWrites bool `json:",omitempty"`
	// Outdated lists the servers that have led another history, and whose release cannot give way.
	Outdated []string `json:",omitempty"`
	// DiskFails is set while the server cannot add to its history, because its disk is full or hangs.
	DiskFails bool `json:",omitempty"`
}

// Conditions returns the faults in r.
func (r Report) Conditions() (l condition.List) {
	if r.DiskFails {
		l.Add(condition.ServerDiskFails.With(r.Node).About(r.Node), "the disk of server %s is full or hangs, so that server takes no part in the cluster", r.Node)
	}
	if len(r.Rivals) > 0 {
		severity, writes := condition.Degraded, ""
		if r.RefusesWrites {
			severity, writes = condition.Down, "; it refuses writes meanwhile"
		}
		l.Add(condition.TwoHistories.As(severity).With(cmp.Or(strings.Join(r.Missing, ", "), "all servers")),
			"server %s holds another history of the data than %s, because a disk was put back, "+
				"and neither history has a majority of the voters%s", r.Node, strings.Join(r.Rivals, ", "), writes)
	}
	for _, name := range r.Outdated {
		l.Add(condition.HistoryOfOldRelease.With(name),
			"server %s does not follow server %s, which has led another history of the data and runs a release that cannot give way",
			r.Node, name)
	}
	for _, path := range r.Saved {
		l.Add(condition.HistoryDropped,
			"server %s has dropped its history of the data for that of the other servers, "+
				"because a disk was put back or the cluster was recovered. Writes, deletions and restores that only it had are undone. "+
				"Its former state is saved there in %s", r.Node, path)
	}
	return l
}
