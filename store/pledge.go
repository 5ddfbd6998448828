package store

import (
	"cmp"
	"fmt"
	"slices"

	"consul.internal/model/capability"
	"consul.internal/rpc"
)

// This file defines the protocol by which servers jointly bootstrap a cluster. It uses no network,
// disk or clock; Bootstrapper drives it.
//
// The coordinator is the live server with the lowest ID among those that set bootstrap_expect. It
// asks every server in the gossip pool for a promise, using a ballot higher than any it has seen.
// If no server belongs to a cluster yet, it asks the expected number of servers to pledge
// themselves to one cluster ID and one set of members. Once all have pledged, it bootstraps raft
// with that set, which then elects it. Servers with an archive (seed.go) take precedence as
// coordinator, and reject a coordinator that does not have the same archive.
//
// Three rules keep one set of servers from forming two clusters:
//
//   - A server with an empty log votes only for members of the set it is pledged to, and not after it
//     has promised a higher ballot. Promises and pledges are persisted before they are acknowledged,
//     and ballots only increase.
//   - A higher ballot replaces a pledge only if so many members of the pledged set have promised that
//     ballot, with an empty log and without having voted, that the rest cannot form a majority. The
//     older attempt can then never succeed.
//   - A coordinator bootstraps only while its own pledge is still the one that all members have made.

// Candidate describes a server as it appears in the LAN gossip pool.
type Candidate struct {
	ID      string
	Name    string
	Address string // raft address, as host:port
	// Expect is the server's own bootstrap_expect; 0 if unset.
	Expect int
	// ClusterID is the ID of the server's cluster; "" if unknown.
	ClusterID string
	Version   string
	Meta      map[string]string
	// Level is the highest capability level that the server supports (its capability.Latest). It is 0 if the server does not
	// advertise one, which is treated as 1.
	Level capability.Level
	// Status is "alive", "failed" or "left".
	Status string
	// NonVoter servers never vote (read_replica).
	NonVoter bool
	// Restore reports that the server was started with an archive to bootstrap from.
	Restore bool
}

// promise records the commitments that a server with an empty log has made during a bootstrap.
type promise struct {
	Promised rpc.Ballot
	Pledge   *rpc.Pledge
}

// answer handles a bootstrap coordinator's request, and returns this server's updated promise and the reply. free means that this
// server has an empty log and has never voted.
func (v promise) answer(in *rpc.PledgeRequest, free bool) (promise, rpc.PledgeReply) {
	switch {
	case !free:
		return v, rpc.PledgeReply{Taken: true, Promised: v.Promised, Reason: "it belongs to a cluster already"}
	case in.Ballot.Less(v.Promised):
		return v, rpc.PledgeReply{
			Promised: v.Promised, Pledge: v.Pledge,
			Reason: fmt.Sprintf("it has promised round %d of server %s", v.Promised.Round, v.Promised.By),
		}
	case in.Pledge == nil:
		// Include any earlier pledge, which the coordinator must take into account.
		next := promise{Promised: in.Ballot, Pledge: v.Pledge}
		return next, rpc.PledgeReply{Granted: true, Promised: in.Ballot, Pledge: v.Pledge}
	case in.Ballot != v.Promised || in.Pledge.Ballot != in.Ballot:
		return v, rpc.PledgeReply{Promised: v.Promised, Pledge: v.Pledge, Reason: "it has not promised this round"}
	default:
		return promise{Promised: in.Ballot, Pledge: in.Pledge}, rpc.PledgeReply{Granted: true, Promised: in.Ballot, Pledge: in.Pledge}
	}
}

// mayVote reports whether a server with an empty log may vote for a candidate.
func (v promise) mayVote(candidate string) bool {
	if v.Pledge == nil || v.Pledge.Ballot != v.Promised {
		return false
	}
	return slices.ContainsFunc(v.Pledge.Set, func(f rpc.Founder) bool { return f.ID == candidate })
}

// plan is a bootstrap that this server may coordinate.
type plan struct {
	set []rpc.Founder // servers that bootstrap the cluster, sorted by ID
	ask []string      // all live servers, each of which is asked for a promise
}

// planBootstrap returns a plan if the local server, with the given ID and bootstrap_expect, should
// coordinate a bootstrap now. Otherwise it returns the reason for waiting.
func planBootstrap(self string, expect int, seen []Candidate) (p plan, why string) {
	seen = slices.Clone(seen)
	slices.SortFunc(seen, func(a, b Candidate) int { return cmp.Compare(a.ID, b.ID) })
	seen = slices.CompactFunc(seen, func(a, b Candidate) bool { return a.ID == b.ID })
	if why := liveCluster(seen); why != "" {
		return plan{}, why
	}
	var able []Candidate
	there := false
	for _, c := range seen {
		switch {
		case c.Status != "alive":
			continue
		case c.Expect != 0 && c.Expect != expect:
			return plan{}, fmt.Sprintf("server %s has bootstrap_expect = %d, this server %d: make them equal", c.Name, c.Expect, expect)
		}
		there = there || c.ID == self
		able = append(able, c)
	}
	if len(able) < expect || !there {
		return plan{}, fmt.Sprintf("%d of %d expected servers have been found", len(able), expect)
	}
	// Servers with bootstrap_expect come first: the others were not configured for a bootstrap.
	slices.SortStableFunc(able, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(btoi(a.Expect == 0), btoi(b.Expect == 0)), cmp.Compare(btoi(b.Restore), btoi(a.Restore)))
	})
	if able[0].ID != self {
		return plan{}, fmt.Sprintf("server %s coordinates the bootstrap", able[0].Name)
	}
	for i, c := range able {
		p.ask = append(p.ask, c.ID)
		if i < expect {
			p.set = append(p.set, rpc.Founder{ID: c.ID, Address: c.Address})
		}
	}
	slices.SortFunc(p.set, func(a, b rpc.Founder) int { return cmp.Compare(a.ID, b.ID) })
	return p, ""
}

// liveCluster returns the reason for waiting if a live server belongs to a cluster, or else "".
func liveCluster(seen []Candidate) string {
	seen = slices.DeleteFunc(slices.Clone(seen), func(c Candidate) bool { return c.Status != "alive" || c.ClusterID == "" })
	if len(seen) == 0 {
		return ""
	}
	c := slices.MinFunc(seen, func(a, b Candidate) int { return cmp.Compare(a.ID, b.ID) }) // the same one each time, for the log
	return fmt.Sprintf("server %s belongs to cluster %s, whose leader will add this server", c.Name, c.ClusterID)
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// checkPromises checks the replies from the first phase of a bootstrap. It reports whether the coordinator may go on to ask the
// servers for their pledges, and if not, why.
func checkPromises(p plan, promises map[string]rpc.PledgeReply) (ok bool, why string) {
	for _, id := range p.ask {
		if r, asked := promises[id]; !asked || !r.Granted {
			return false, fmt.Sprintf("server %s: %s", id, cmp.Or(r.Reason, "it does not answer"))
		}
	}
	for id, r := range promises {
		if r.Pledge == nil {
			continue
		}
		free := 0
		for _, m := range r.Pledge.Set {
			if promises[m.ID].Granted {
				free++
			}
		}
		if majority := len(r.Pledge.Set)/2 + 1; len(r.Pledge.Set)-free >= majority {
			return false, fmt.Sprintf(
				"server %s is pledged to bootstrap cluster %s with servers that are missing: "+
					"start them or, if they are lost, delete the file raft/pledge on every server and restart", id, r.Pledge.ClusterID)
		}
	}
	return true, ""
}
