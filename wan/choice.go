package wan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/capability"
)

// Two raft clusters may have the same datacenter name, for example after a template was cloned. Each server chooses one
// cluster for each name, and calls the servers of any other cluster rivals. This file has the rules for one name.

// claim is a server that claims a datacenter's name. It fits into a gossip event.
type claim struct {
	remoteServer
	Cluster string // "" if it has none yet, runs release 0.2.0, or is known from the disk only
	Origin  string `json:",omitempty"` // see gossip.Identity
}

func toClaim(m gossip.AgentMember) claim {
	return claim{toRemote(m, time.Time{}), m.Server.Cluster, m.Server.Origin}
}

func (c claim) alive() bool { return c.pooled == gossip.StatusAlive }

// origin returns the ID of the cluster that created the server's data.
func (c claim) origin() string { return cmp.Or(c.Origin, c.Cluster) }

// seat is the place of a chosen server in the pool.
type seat struct {
	ID   string
	Addr netip.AddrPort
}

// has reports whether a server at addr is on the seat's machine. A placeholder is made from the node ID, which a clone may
// have too.
func (s seat) has(addr netip.AddrPort) bool {
	return s.Addr == addr && !gossip.IsPlaceholder(addr.Addr())
}

// choice is the cluster that a datacenter's name means.
type choice struct {
	Cluster string // "" after the datacenter has ended
	Origin  string // the cluster that created its data; a cluster with the same origin was restored from its backup
	// Rank decides between the choices of two servers: the higher one wins. A first meeting has the negative time, so that
	// the earliest wins. A replacement has the positive time, so that the latest wins.
	Rank int64
	// Restored is the time in Unix milliseconds at which a restored cluster first followed the one that got the rank, or 0.
	// Other servers may still announce that one with a higher rank. Only a choice made after this time replaces the heir.
	Restored int64 `json:",omitempty"`

	Before   string          `json:",omitempty"` // the origin before the datacenter was rebuilt in place
	Replaced string          `json:",omitempty"` // the cluster that an operator has replaced by this one
	Seats    map[string]seat `json:",omitempty"` // by member name
	Left     bool            `json:",omitempty"` // its last server has left
	// Contested is a time in Unix seconds until which a rival is assumed to run. It outlasts a restart, after which a rival
	// may stay unseen for a minute.
	Contested int64 `json:",omitempty"`
}

// duplicate reports whether a server is known to be of another cluster.
func (c choice) duplicate(s claim) bool {
	return c.Cluster != "" && s.Cluster != "" && s.Cluster != c.Cluster
}

// heir reports whether a server's cluster was restored from a backup of the chosen one.
func (c choice) heir(s claim) bool {
	return c.duplicate(s) && s.Cluster != c.Replaced && slices.Contains([]string{c.Cluster, c.Origin, c.Before}, s.origin())
}

// inPlace reports whether a rival has the name and the address of a chosen server, as a rebuilt machine does.
func (c choice) inPlace(s claim) bool { return c.duplicate(s) && c.Seats[s.Name].has(s.Addr) }

// onLink reports whether a server has the name and the link of a chosen server. A hub has one link for each node ID, so the
// newcomer answers the probes for the chosen server, which the pool would go on listing as alive.
func (c choice) onLink(s claim) bool {
	return c.Seats[s.Name].Addr == s.Addr && gossip.IsPlaceholder(s.Addr.Addr()) && s.Reach == ""
}

// clashes reports whether a server has the name or the node ID of a chosen server, at another address.
func (c choice) clashes(s claim) bool {
	for name, at := range c.Seats {
		if (name == s.Name || at.ID == s.ID) && !at.has(s.Addr) {
			return true
		}
	}
	return false
}

// nextRank returns a rank that wins over every choice made so far.
func (c choice) nextRank() int64 { return max(time.Now().UnixMilli(), c.Rank+1, c.Restored+1) }

// adopt returns the choice after another server has announced its own.
func (c choice) adopt(other choice) choice {
	switch {
	case c.Rank != 0 && other.Rank <= c.Rank:
	case other.Cluster == c.Cluster:
		c.Rank, c.Restored = other.Rank, max(c.Restored, other.Restored)
	case other.Rank > max(c.Rank, -c.Rank, c.Restored): // it was made after this one
		other.Replaced = c.Cluster
		return other
	case c.Restored != 0 && other.Cluster != c.Replaced: // decide returns to the heir if that cluster is still down
		other.Restored, other.Replaced = c.Restored, c.Replaced
		return other
	default:
		return other
	}
	return c
}

// running reports whether a server of the chosen cluster is alive.
func (c choice) running(servers []claim) bool {
	return slices.ContainsFunc(servers, func(s claim) bool { return s.alive() && s.Cluster != "" && s.Cluster == c.Cluster })
}

// decide returns the choice for a remote datacenter with these servers. While patient is set, a restored cluster does not
// replace the chosen one, which may only not have been reached yet.
func (c choice) decide(servers []claim, patient bool) choice {
	if c.Cluster == "" {
		// A server of release 0.2.0 names no cluster, so a rival could be the only one that does.
		old := slices.ContainsFunc(servers, func(s claim) bool { return s.Level < capability.Federation })
		if s, ok := largest(servers, func(s claim) bool { return s.Cluster != "" }); ok && !old {
			return choice{Cluster: s.Cluster, Origin: s.origin(), Rank: cmp.Or(c.Rank, -time.Now().UnixMilli())}
		}
		return c
	}
	if c.running(servers) {
		// A restore into the running cluster changes its origin.
		if !slices.ContainsFunc(servers, func(s claim) bool { return s.alive() && s.Cluster == c.Cluster && s.origin() == c.Origin }) {
			s, _ := largest(servers, func(s claim) bool { return s.Cluster == c.Cluster })
			c.Origin = s.origin()
		}
		return c
	}
	if s, ok := largest(servers, func(s claim) bool { return c.heir(s) && (!patient || c.inPlace(s)) }); ok {
		// The rank decreases, so that a server which is cut off from the chosen cluster convinces no other server.
		next := choice{Cluster: s.Cluster, Origin: s.origin(), Rank: c.Rank - 1, Restored: c.Restored, Replaced: c.Replaced}
		switch {
		case next.Origin == c.Before && next.Origin != c.Origin: // not all servers know Before
			next.Rank, next.Restored = c.nextRank(), 0
		case c.Restored <= max(c.Rank, 0):
			next.Restored = c.nextRank()
		}
		return next
	}
	if s, ok := largest(servers, c.inPlace); ok {
		return choice{Cluster: s.Cluster, Origin: s.origin(), Rank: c.nextRank(), Before: c.Origin}
	}
	return c
}

// largest returns a server of the cluster that has the most live servers which match.
func largest(servers []claim, match func(claim) bool) (best claim, ok bool) {
	size := map[string]int{}
	for _, s := range servers {
		if s.alive() && match(s) {
			size[s.Cluster]++
			if n := size[s.Cluster]; !ok || n > size[best.Cluster] || n == size[best.Cluster] && s.Cluster < best.Cluster {
				best, ok = s, true
			}
		}
	}
	return best, ok
}

// seat returns the choice with the present seats of its servers. A server that has only failed keeps its seat.
func (c choice) seat(servers []claim, left func(name string) bool) choice {
	if c.Cluster == "" {
		return c
	}
	seats, listed, running := map[string]seat{}, map[string]bool{}, c.running(servers)
	maps.Copy(seats, c.Seats)
	for _, s := range servers {
		listed[s.Name] = true
		if s.Cluster == c.Cluster {
			seats[s.Name] = seat{s.ID, s.Addr}
		}
	}
	maps.DeleteFunc(seats, func(name string, _ seat) bool { return !listed[name] && (running || left(name)) })
	c.Left = len(seats) == 0 && (c.Left || len(c.Seats) > 0)
	c.Seats = seats
	return c
}

// contest returns the choice after a sign of a live rival.
func (c choice) contest() choice {
	if now := time.Now(); c.Contested < now.Add(excludedLife).Unix() {
		c.Contested = now.Add(2 * excludedLife).Unix()
	}
	return c
}

// end returns the choice for a datacenter that has left or was removed. The next cluster of that name gets its rank, and
// so wins against a server that has missed the end.
func (c choice) end() choice {
	if c.Cluster == "" {
		return c
	}
	return choice{Rank: c.nextRank()}
}

func (c choice) equal(d choice) bool {
	return c.Cluster == d.Cluster && c.Origin == d.Origin && c.Rank == d.Rank && c.Before == d.Before && c.Replaced == d.Replaced &&
		c.Restored == d.Restored && c.Left == d.Left && c.Contested == d.Contested && maps.Equal(c.Seats, d.Seats)
}
