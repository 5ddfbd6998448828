package gossip

import (
	"cmp"

	"github.com/hashicorp/memberlist"

	"consul.internal/internal/fault"
	"consul.internal/model/reach"
)

// This file keeps the members of other clusters out of a pool. Package lan decides which cluster an agent belongs to.

// TagHome names the cluster of an agent that has no TagCluster. Release 0.8.0 would take a member with TagCluster for a server.
const TagHome = "home"

// Home returns the ID of the cluster that m belongs to. It is "" for an agent that has met no cluster yet, and for a client agent of 0.8.0.
func (m Member) Home() string { return cmp.Or(m.Tags[TagCluster], m.Tags[TagHome]) }

// IsServer reports whether m announces the role of a server.
func (m Member) IsServer() bool { return m.Tags["role"] == RoleServer }

// isForeign reports whether an alive message must be refused because of its cluster. old is the record of that name, or nil.
// The caller holds f.mu.
func (f *memberFilter) isForeign(m Member, start int64, old *record) bool {
	isMember := old != nil && old.status == StatusAlive && old.id == m.ID && old.start == start
	return f.belongs != nil && !f.belongs(m, isMember)
}

// checkCluster refuses to merge with the pool of another cluster. NotifyAlive alone would refuse its members silently, and would admit
// those that announce no cluster. The caller holds f.mu.
func (f *memberFilter) checkCluster(live []Member) error {
	if f.belongs == nil {
		return nil
	}
	var foreign Member // a server, if there is one
	var hasOwn, hasUntagged bool
	for _, m := range live {
		switch {
		case m.AddrPort() == f.at, m.ID == f.id:
		case m.Home() == "":
			hasUntagged = true
		case f.belongs(m, false):
			hasOwn = true
		case !foreign.IsServer():
			foreign = m
		}
	}
	// An empty server may be joined although the client agents of a lost cluster have found it first.
	if hasOwn || foreign.Name == "" || (hasUntagged && !foreign.IsServer()) {
		return nil
	}
	return reach.Mark(reach.OtherCluster, "", fault.Newf(fault.Denied,
		`member %q at %s belongs to another cluster, and clusters do not merge; see "Move a machine to another cluster" in docs/guides/clones.md`,
		foreign.Name, foreign.AddrPort()))
}

// pingNotifier tells the filter about each ping that this node answers.
type pingNotifier struct {
	memberlist.PingDelegate
	filter *memberFilter
}

func (p pingNotifier) AckPayload() []byte {
	p.filter.addressed.Store(true)
	return p.PingDelegate.AckPayload()
}
