package pools

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"consul.internal/federation/setupcheck"
	"consul.internal/gossip"
	"consul.internal/model/reach"
)

// This file collects the facts from which package setupcheck diagnoses the agent's set-up.

// noteJoin records the time at which a server has joined a pool.
func (p *Pools) noteJoin(kind gossip.Kind, tags map[string]string) {
	if (kind == gossip.Joined || kind == gossip.Updated) && tags["role"] == gossip.RoleServer {
		p.lastJoin.Store(int64(time.Since(p.created)))
	}
}

// SetupFacts describes the joins and the gossip ports.
func (p *Pools) SetupFacts() (f setupcheck.Pools) {
	f.Quiet = time.Since(p.created) - time.Duration(p.lastJoin.Load())
	lan := p.lan.Load()
	if lan == nil {
		return f
	}
	f.Symptoms, f.Datacenters = lan.Symptoms(), p.deps.Followed()
	if r := lan.Rejected(); r != nil {
		f.Rejected = &setupcheck.Rejected{Name: r.Name, Address: r.Address, Since: r.Since}
	}
	lanContacts := lan.JoinContacts()
	f.LANJoin = joinOf(p.cfg.LAN.Retry, lanContacts, map[netip.AddrPort]bool{lan.Advertised(): true})
	f.LANJoin.HadPeers, f.LANJoin.Alone = len(p.SilentPorts()) > 0, !p.self.Server || lan.IsAlone()
	ownWAN := map[netip.AddrPort]bool{}
	for id, sv := range p.Servers() {
		if id != p.self.ID {
			f.LANJoin.HadPeers, f.LANJoin.Alone = true, f.LANJoin.Alone && sv.Status != gossip.StatusAlive
			ownWAN[sv.WAN] = true
		}
	}
	wan := p.wan.Load()
	if wan == nil {
		f.WANJoin.Configured, f.MissingSites = p.self.Server && len(p.cfg.WAN.RetryJoin) > 0, p.self.Server && len(p.Roster().Missing) > 0
		return f
	}
	alone := true
	for _, m := range wan.Members() {
		own, alive := m.Tags["dc"] == p.self.Datacenter, m.Status == gossip.StatusAlive
		ownWAN[m.AddrPort()], alone = ownWAN[m.AddrPort()] || own, alone && (own || !alive)
		expectsUDP := !gossip.IsPlaceholder(m.AddrPort().Addr()) && !gossip.IsPlaceholder(p.cfg.WAN.Gossip.Advertise.Addr())
		if c := p.udpContact(m.AddrPort()); alive && expectsUDP && c.Fails() {
			f.Tunneled = append(f.Tunneled, c)
		}
	}
	// A server that has left is forgotten at a restart, but retry_join still shows that its machine belongs to this datacenter.
	for _, c := range lanContacts {
		if at := netip.AddrPortFrom(c.At.Addr(), wan.Advertised().Port()); c.Outcome.IsSilent() && c.At.Port() == lan.Advertised().Port() {
			ownWAN[at] = true
		}
	}
	remembered := wan.RememberedDatacenters()
	f.WANJoin = joinOf(p.cfg.WAN.Retry, wan.JoinContacts(), ownWAN)
	f.WANJoin.Alone, f.WANJoin.HadPeers = alone, len(remembered) > 0
	f.Datacenters = slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.Datacenters, remembered))))
	return f
}

func (p *Pools) udpContact(at netip.AddrPort) reach.Contact {
	if p.deps.Paths == nil {
		return reach.Contact{}
	}
	return p.deps.Paths.UDPContact(at)
}

func joinOf(cfg gossip.Retry, contacts []gossip.JoinContact, own map[netip.AddrPort]bool) setupcheck.Join {
	j := setupcheck.Join{Configured: len(cfg.RetryJoin) > 0, Interval: cfg.RetryInterval}
	for _, c := range contacts {
		if own[c.At] {
			j.Own = append(j.Own, c.Address)
		} else {
			j.Contacts = append(j.Contacts, c.Contact)
		}
	}
	return j
}

// SetupServers returns the other servers of all datacenters that have not left, sorted.
func (p *Pools) SetupServers() (all []setupcheck.Server) {
	add := func(sv gossip.ServerMember, alive, indirect bool) {
		all = append(all, setupcheck.Server{
			Name: sv.Name, ID: sv.ID, Datacenter: sv.Datacenter, Alive: alive, Indirect: indirect, Contact: reach.Contact{Address: sv.Address()},
		})
	}
	own := p.Servers()[p.self.ID].Cluster
	for id, sv := range p.Servers() {
		foreign := own != "" && sv.Cluster != "" && sv.Cluster != own
		if id != p.self.ID && sv.Status != gossip.StatusLeft && !foreign {
			add(sv, sv.Status == gossip.StatusAlive, false)
		}
	}
	if pool := p.wan.Load(); pool != nil {
		for _, sv := range pool.RemoteServers() {
			add(sv.ServerMember, !sv.Failed, sv.Indirect)
		}
	}
	slices.SortFunc(all, func(a, b setupcheck.Server) int {
		return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// MemberPort reports whether a pool lists a member with the given identity. It returns the member's server port, if it has one.
func (p *Pools) MemberPort(datacenter, node, id string) (port string, ok bool) {
	var m gossip.Member
	if pool := p.lan.Load(); pool != nil && datacenter == p.self.Datacenter {
		m, ok = pool.Member(node)
	} else if pool := p.wan.Load(); pool != nil {
		members := pool.Members() // includes those that gossip has not found again since a restart
		if i := slices.IndexFunc(members, func(m gossip.AgentMember) bool { return m.Name == node+"."+datacenter }); i >= 0 {
			m, ok = members[i].Member, true
		}
	}
	if !ok || !strings.EqualFold(m.ID, id) {
		return "", false
	}
	if sv, err := gossip.ParseServer(m); err == nil {
		port = sv.Address()
	}
	return port, true
}
