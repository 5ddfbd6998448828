package store

import (
	"slices"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// smallestSize is the smallest number of voters that survives the loss of one voter.
const smallestSize = 3

// clusterSize is the number of voters that a cluster is meant to have. Autopilot removes only dead voters beyond it.
//
// A server that reboots looks like one that is lost. Removing it would let it return without a vote, and the next reboot would end
// the quorum. The leader therefore learns the size, which needs no stored field and so works in clusters of any release:
//
//   - A new leader begins with the number of voters.
//   - The size grows when more voters than that are healthy at once.
//   - The size shrinks when servers leave or are removed.
//
// For example, one of three voters dies, and a new server gains a vote. Three of the four voters are healthy, so the size stays three,
// and the dead voter is removed. If all four had been healthy, the size would be four.
//
// A leader that fails between that promotion and the removal leaves the dead voter to the operator.
type clusterSize struct {
	s       *Store
	learned int // used by autopilot's reconciling goroutine only, once that runs
}

func newClusterSize(s *Store, servers []raft.Server) *clusterSize {
	return &clusterSize{s: s, learned: len(votersOf(servers))}
}

// spare returns the number of voters that autopilot may remove. health is autopilot's state, which can be older than servers.
func (c *clusterSize) spare(servers []raft.Server, health *autopilot.State) int {
	voters, healthy, members := votersOf(servers), 0, 0
	for _, sv := range voters {
		if state := health.Servers[sv.ID]; state != nil && state.Health.Healthy {
			healthy++
		}
	}
	for _, sv := range servers {
		if c.mayVote(string(sv.ID)) {
			members++
		}
	}
	c.learned = min(max(c.learned, healthy), members)
	size := c.s.configuredSize()
	if size < smallestSize {
		size = max(c.learned, smallestSize)
	}
	return max(len(voters)-max(size, int(c.s.autopilot.Config().MinQuorum)), 0)
}

// mayVote reports whether a raft server can hold one of the cluster's votes, now or when it has returned and caught up. A server
// that is unknown to both the pool and the catalog cannot, because its machine has come back with another node ID.
func (c *clusterSize) mayVote(id string) bool {
	pool := c.s.deps.Pool()
	if i := slices.IndexFunc(pool, func(o Candidate) bool { return o.ID == id }); i >= 0 {
		return !pool[i].NonVoter
	}
	_, registered := c.s.state.Node(id)
	return registered
}

// configuredSize returns the size that the operator has given with bootstrap_expect. Further voters of such a cluster are
// replacements that were started in advance. The result is 0 on an enrolled server, because an enrolled datacenter grows without
// changes to its configuration files.
func (s *Store) configuredSize() int {
	if s.cfg.Enrolled {
		return 0
	}
	return max(s.state.Cluster().Expect, s.cfg.Expect)
}

func votersOf(servers []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(sv raft.Server) bool { return sv.Suffrage != raft.Voter })
}
