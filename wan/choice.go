package wan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"consul.internal/gossip"
)

// This file contains the rules by which a server chooses one raft cluster for each datacenter name. The package comment explains them.

// clusterServer is a server together with the cluster that it announces. It is small enough for a gossip event.
type clusterServer struct {
	remoteServer
	Cluster string // raft cluster ID; "" if the server has none yet, or is known only from disk
	Origin  string `json:",omitempty"` // ID of the cluster that created the server's data, if restored
}

func toClusterServer(m gossip.AgentMember) clusterServer {
	return clusterServer{toRemote(m, time.Time{}), m.Server.Cluster, m.Server.Origin}
}

func (c clusterServer) alive() bool { return c.pooled == gossip.StatusAlive }

// origin returns the ID of the cluster that created the server's data.
func (c clusterServer) origin() string { return cmp.Or(c.Origin, c.Cluster) }

// serverRecord contains the node ID and WAN gossip address of a server of the chosen cluster.
type serverRecord struct {
	ID   string
	Addr netip.AddrPort
}

// runsAt reports whether the server at addr runs on the same machine as the recorded server s. A placeholder address never matches: it
// is derived from the node ID, which a cloned machine may share.
func (s serverRecord) runsAt(addr netip.AddrPort) bool {
	return s.Addr == addr && !gossip.IsPlaceholder(addr.Addr())
}

// choice records which raft cluster this server uses for a datacenter name.
type choice struct {
	Cluster string // ID of the chosen cluster; "" after the datacenter has left or was removed
	Origin  string // ID of the cluster that created the data; clusters restored from a backup share it
	// Rank resolves conflicts between servers that chose different clusters: the higher rank wins. An initial choice uses the
	// negated Unix time, so that the earliest initial choice wins. A replacement uses the positive time, so that the latest
	// replacement wins.
	Rank int64
	// Restored is the time of the first switch from the original cluster to a cluster restored from its backup, in Unix
	// milliseconds, or 0. Other servers may still announce the original cluster with a higher Rank. Such a choice replaces the
	// restored cluster for good only if it was made after this time.
	Restored int64 `json:",omitempty"`

	Before   string                  `json:",omitempty"`      // value of Origin before the datacenter was rebuilt on the same machines
	Replaced string                  `json:",omitempty"`      // ID of the cluster that an operator replaced with Cluster
	Servers  map[string]serverRecord `json:"Seats,omitempty"` // the chosen cluster's servers, by member name
	Left     bool                    `json:",omitempty"`      // the chosen cluster's last server has left
}

// duplicate reports whether the server s is known to belong to a cluster other than c.Cluster.
func (c choice) duplicate(s clusterServer) bool {
	return c.Cluster != "" && s.Cluster != "" && s.Cluster != c.Cluster
}

// isRestoredCopy reports whether the server s belongs to a new cluster that was restored from a backup of c.Cluster.
func (c choice) isRestoredCopy(s clusterServer) bool {
	return c.duplicate(s) && s.Cluster != c.Replaced && slices.Contains([]string{c.Cluster, c.Origin, c.Before}, s.origin())
}

// isRebuiltInPlace reports whether the server s runs on a rebuilt machine. That is, s belongs to another cluster, but has the name and
// address of a server of c.Cluster.
func (c choice) isRebuiltInPlace(s clusterServer) bool {
	return c.duplicate(s) && c.Servers[s.Name].runsAt(s.Addr)
}

// onLink reports whether the server s has taken over the name and the federation link of a server of c.Cluster. The pool cannot
// detect the old server's failure in this case: a hub has one link per node ID, so s answers the probes meant for the old server.
func (c choice) onLink(s clusterServer) bool {
	return c.Servers[s.Name].Addr == s.Addr && gossip.IsPlaceholder(s.Addr.Addr()) && s.Reach == ""
}

// clashes reports whether the server s has the name or node ID of a server of c.Cluster, but runs on a different machine.
func (c choice) clashes(s clusterServer) bool {
	for name, at := range c.Servers {
		if (name == s.Name || at.ID == s.ID) && !at.runsAt(s.Addr) {
			return true
		}
	}
	return false
}

// nextRank returns a rank that wins over every choice made so far.
func (c choice) nextRank() int64 { return max(time.Now().UnixMilli(), c.Rank+1, c.Restored+1) }

// madeBefore reports whether c is older than a time, which may be zero.
func (c choice) madeBefore(t time.Time) bool { return max(c.Rank, -c.Rank) < t.UnixMilli() }

// accept returns the choice after an operator has accepted the cluster of s.
func (c choice) accept(s clusterServer) choice {
	return choice{Cluster: s.Cluster, Origin: s.origin(), Rank: c.nextRank(), Replaced: c.Cluster}
}

// outranks reports whether c wins over o. Two servers that switch to different copies of one cluster have the same rank, and then the
// smaller cluster ID wins.
func (c choice) outranks(o choice) bool {
	return c.Rank > o.Rank || (c.Rank == o.Rank && c.Cluster < o.Cluster)
}

// next merges the choices that other servers announce, and then decides.
func (c choice) next(servers []clusterServer, starting bool, announced ...announcement) choice {
	for _, a := range announced {
		c = c.adopt(a.choice)
	}
	return c.decide(servers, starting, announced...)
}

// adopt merges c with the choice that another server has announced, and returns the winning choice.
func (c choice) adopt(other choice) choice {
	switch {
	case c.Rank != 0 && !other.outranks(c):
	case other.Cluster == c.Cluster:
		c.Rank, c.Restored = other.Rank, max(c.Restored, other.Restored)
	case other.Rank > max(c.Rank, -c.Rank, c.Restored): // other was made later than c
		other.Replaced = c.Cluster
		return other
	case c.Restored != 0 && other.Cluster != c.Replaced:
		// choice.decide switches back to the restored cluster if other.Cluster is still down.
		other.Restored, other.Replaced = c.Restored, c.Replaced
		return other
	default:
		return other
	}
	return c
}

// running reports whether a server of the chosen cluster is alive.
func (c choice) running(servers []clusterServer) bool {
	return slices.ContainsFunc(servers, func(s clusterServer) bool { return s.alive() && s.Cluster != "" && s.Cluster == c.Cluster })
}

// decide chooses which cluster to use for a remote datacenter, given all servers that claim the datacenter's name. starting is set
// shortly after startup, when c.Cluster may be running but not reached yet. During that time, a cluster restored from backup takes
// over only if it runs on the same machines.
func (c choice) decide(servers []clusterServer, starting bool, announced ...announcement) choice {
	if c.Cluster == "" {
		if s, ok := largest(servers, func(s clusterServer) bool { return s.Cluster != "" }); ok {
			return choice{Cluster: s.Cluster, Origin: s.origin(), Rank: cmp.Or(c.Rank, -time.Now().UnixMilli())}
		}
		return c
	}
	if c.running(servers) {
		// A restore into the running cluster changes its origin.
		sameOrigin := func(s clusterServer) bool { return s.alive() && s.Cluster == c.Cluster && s.origin() == c.Origin }
		if !slices.ContainsFunc(servers, sameOrigin) {
			s, _ := largest(servers, func(s clusterServer) bool { return s.Cluster == c.Cluster })
			c.Origin = s.origin()
		}
		return c
	}
	restored := func(s clusterServer) bool {
		// Servers remember different clusters as replaced. If each avoided only its own, they would never agree.
		replaced := slices.ContainsFunc(announced, func(a announcement) bool { return a.replaced == shortID(s.Cluster) })
		return c.isRestoredCopy(s) && !replaced && (!starting || c.isRebuiltInPlace(s))
	}
	if s, ok := largest(servers, restored); ok {
		// Lower the rank. This server may merely be cut off from the chosen cluster, so its choice must not override other servers'
		// choices.
		next := choice{Cluster: s.Cluster, Origin: s.origin(), Rank: c.Rank - 1, Restored: c.Restored, Replaced: c.Replaced}
		switch {
		case next.Origin == c.Before && next.Origin != c.Origin:
			// The data from before a rebuild were restored. Raise the rank, so that servers without c.Before switch too.
			next.Rank, next.Restored = c.nextRank(), 0
		case c.Restored <= max(c.Rank, 0):
			next.Restored = c.nextRank()
		}
		return next
	}
	if s, ok := largest(servers, c.isRebuiltInPlace); ok {
		return choice{Cluster: s.Cluster, Origin: s.origin(), Rank: c.nextRank(), Before: c.Origin}
	}
	return c
}

// largest groups the live servers that satisfy match by cluster, and returns a server from the largest group. The smallest
// cluster ID breaks a tie.
func largest(servers []clusterServer, match func(clusterServer) bool) (best clusterServer, ok bool) {
	size := map[string]int{}
	for _, s := range servers {
		if s.alive() && match(s) {
			size[s.Cluster]++
			if n := size[s.Cluster]; !ok || n > size[best.Cluster] || (n == size[best.Cluster] && s.Cluster < best.Cluster) {
				best, ok = s, true
			}
		}
	}
	return best, ok
}

// withServers returns c with Servers updated to the chosen cluster's current servers. A server that has failed, but not left, stays in
// Servers.
func (c choice) withServers(servers []clusterServer, left func(name string) bool) choice {
	if c.Cluster == "" {
		return c
	}
	records, listed, running := map[string]serverRecord{}, map[string]bool{}, c.running(servers)
	maps.Copy(records, c.Servers)
	for _, s := range servers {
		listed[s.Name] = true
		if s.Cluster == c.Cluster {
			records[s.Name] = serverRecord{s.ID, s.Addr}
		}
	}
	maps.DeleteFunc(records, func(name string, _ serverRecord) bool { return !listed[name] && (running || left(name)) })
	c.Left = len(records) == 0 && (c.Left || len(c.Servers) > 0)
	c.Servers = records
	return c
}

// end returns the choice to record after a datacenter has left or was removed. That choice has no cluster and a new highest Rank.
// The next cluster with the datacenter's name inherits the rank, and so overrides the choice of any server that missed the removal.
func (c choice) end() choice {
	if c.Cluster == "" {
		return c
	}
	return choice{Rank: c.nextRank()}
}

func (c choice) equal(d choice) bool {
	sameCluster := c.Cluster == d.Cluster && c.Origin == d.Origin && c.Rank == d.Rank
	sameHistory := c.Before == d.Before && c.Replaced == d.Replaced && c.Restored == d.Restored
	sameServers := c.Left == d.Left && maps.Equal(c.Servers, d.Servers)
	return sameCluster && sameHistory && sameServers
}
