package wan

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/capability"
)

// Datacenter summarizes one datacenter's servers in the WAN pool.
type Datacenter struct {
	Name string
	// RTT is the median estimated round-trip time to the datacenter's servers. It is 0 for the
	// local datacenter or if unknown.
	RTT   time.Duration
	Alive int // number of servers that are alive
}

// unknownRTT sorts datacenters without a measured time last.
const unknownRTT = time.Duration(1<<63 - 1)

// Datacenters returns the local datacenter, followed by every remote datacenter that has live or
// failed servers, nearest first.
func (p *Pool) Datacenters() []Datacenter {
	own := p.cfg.Identity.Datacenter
	byName := map[string]*Datacenter{own: {Name: own}}
	times := map[string][]time.Duration{}
	here, err := p.Coordinate()
	for _, m := range p.Members() {
		dc := m.Tags["dc"]
		if dc == "" || (m.Status != gossip.StatusAlive && m.Status != gossip.StatusFailed) {
			continue
		}
		if byName[dc] == nil {
			byName[dc] = &Datacenter{Name: dc}
		}
		if p.IsDuplicate(m.Server) {
			continue
		}
		if m.Status == gossip.StatusAlive {
			byName[dc].Alive++
		}
		if there, ok := p.CachedCoordinate(m.Name); ok && err == nil && dc != own {
			times[dc] = append(times[dc], here.DistanceTo(there))
		}
	}
	out := make([]Datacenter, 0, len(byName))
	for _, d := range byName {
		d.RTT = median(times[d.Name])
		out = append(out, *d)
	}
	rank := func(d Datacenter) time.Duration {
		if d.Name != own && d.RTT == 0 {
			return unknownRTT
		}
		return d.RTT
	}
	slices.SortFunc(out, func(a, b Datacenter) int {
		return cmp.Or(-boolCompare(a.Name == own, b.Name == own), cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	return out
}

func boolCompare(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// median sorts times in place and returns the median, or 0 if times is empty.
func median(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	n := len(times)
	if n%2 == 1 {
		return times[n/2]
	}
	return (times[n/2-1] + times[n/2]) / 2
}

// RTT returns the estimated round-trip time to a member, or 0 if unknown.
func (p *Pool) RTT(name string) time.Duration {
	here, err := p.Coordinate()
	there, ok := p.CachedCoordinate(name)
	if err != nil || !ok {
		return 0
	}
	return here.DistanceTo(there)
}

// Joining reports whether this server has retry_join_wan or federation.link, but has yet to learn the remote datacenters.
func (p *Pool) Joining() bool {
	// A new server may know only some members until its first gossip state exchange. The remote side refuses that exchange while it
	// lists another live server with this server's name.
	if p.newcomer.Load() && (p.hasHub() || p.isRefused()) {
		return true
	}
	if !p.Searching() && !p.dials() {
		return false
	}
	p.removed.mu.Lock()
	marks := len(p.removed.marks)
	p.removed.mu.Unlock()
	return marks == 0 && len(p.Datacenters()) == 1
}

// DatacenterNames returns the names of Datacenters, in the same order.
func (p *Pool) DatacenterNames() (names []string) {
	for _, dc := range p.Datacenters() {
		names = append(names, dc.Name)
	}
	return names
}

// RemoteServer is a server of another datacenter.
type RemoteServer struct {
	gossip.ServerMember
	RTT    time.Duration // 0 if unknown
	Failed bool
	// LastLevel is the server's capability level. If gossip has not seen the server since startup, it is the level saved on disk.
	LastLevel capability.Level
	// Indirect means that the server is reachable only through a hub. Spoke means that the server uses the local datacenter as its
	// hub.
	Indirect, Spoke bool
}

// RemoteServers returns the servers in remote datacenters. It includes failed servers, because after a partition heals, RPCs
// succeed before gossip notices the recovery.
//
// If several clusters share a datacenter name, only the chosen cluster is listed. A server that has announced no cluster ID is
// assumed to be in that cluster, which the connection's handshake later verifies.
func (p *Pool) RemoteServers() (out []RemoteServer) {
	own := p.cfg.Identity.Datacenter
	for _, m := range withoutFormerNames(p.Members()) {
		present := m.Status == gossip.StatusAlive || m.Status == gossip.StatusFailed
		if sv := m.Server; sv != nil && present && sv.Datacenter != own && !p.IsDuplicate(sv) {
			chosen := p.choices.get(sv.Datacenter)
			sv.Cluster = cmp.Or(sv.Cluster, chosen.Cluster)
			out = append(out, RemoteServer{
				ServerMember: *sv, RTT: p.RTT(m.Name), Failed: m.Status == gossip.StatusFailed, LastLevel: p.lastLevel(m),
				Indirect: !p.direct(m), Spoke: p.isSpoke(m),
			})
		}
	}
	for _, s := range p.entering() {
		if sv := s.remote(); !slices.ContainsFunc(out, func(listed RemoteServer) bool { return listed.ID == s.ID }) {
			sv.Indirect, sv.Spoke = !p.direct(s.member()), sv.Spoke || p.isBranch(sv.Datacenter)
			out = append(out, sv)
		}
	}
	return out
}

// withoutFormerNames removes the stale entries of renamed servers: members that are not alive, but whose node ID is alive under
// another name. Such entries may have an outdated address.
func withoutFormerNames(members []gossip.AgentMember) []gossip.AgentMember {
	type server struct{ datacenter, id string }
	alive := map[server]bool{}
	for _, m := range members {
		if m.Status == gossip.StatusAlive {
			alive[server{m.Tags["dc"], m.ID}] = true
		}
	}
	return slices.DeleteFunc(members, func(m gossip.AgentMember) bool {
		return m.Status != gossip.StatusAlive && alive[server{m.Tags["dc"], m.ID}]
	})
}

// lastLevel returns RemoteServer.LastLevel for a member that is a server.
func (p *Pool) lastLevel(m gossip.AgentMember) capability.Level {
	saved, _ := p.known.get(m.Name)
	return cmp.Or(m.Server.Level, saved.Level)
}
