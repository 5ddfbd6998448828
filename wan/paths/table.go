package paths

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/rpc/link"
)

// member is a server of the WAN pool.
type member struct {
	gossip     netip.AddrPort
	datacenter string
	port       string   // address of the server port; "" if it cannot be dialed
	via        []string // the datacenters to which it has links
	alive      bool
	duplicate  bool // belongs to a duplicate cluster with the same datacenter name
}

// newMember describes m, which must be a server.
func newMember(m gossip.AgentMember) *member {
	sv := m.Server
	one := &member{
		gossip: m.AddrPort(), datacenter: sv.Datacenter, port: sv.Reach, via: sv.Via,
		alive: m.Status == gossip.StatusAlive,
	}
	if !gossip.IsPlaceholder(m.Addr) {
		one.port = sv.Addr.String()
	}
	return one
}

// place identifies a server port as federation.Router does, by datacenter and address.
type place struct{ datacenter, addr string }

// table holds the members. It is never modified.
type table struct {
	byGossip     map[netip.AddrPort]*member
	byPlace      map[place]*member
	byDatacenter map[string][]*member // live members only
	byID         map[string][]*member // by node ID in lower case
}

// SetMembers replaces the known servers: the members of the WAN pool, and the servers in the LAN pool. A server of a duplicate
// cluster stays reachable, but is never used as a hub or treated as a local server.
func (p *Paths) SetMembers(pool []gossip.AgentMember, own []gossip.ServerMember, duplicate func(*gossip.ServerMember) bool) {
	t := &table{map[netip.AddrPort]*member{}, map[place]*member{}, map[string][]*member{}, map[string][]*member{}}
	var remote []link.Server
	for _, m := range pool {
		sv := m.Server
		if sv == nil {
			continue
		}
		one := newMember(m)
		one.duplicate = duplicate(sv)
		id := strings.ToLower(sv.ID)
		t.byID[id] = append(t.byID[id], one)
		if other := t.byGossip[one.gossip]; other == nil || !other.alive {
			t.byGossip[one.gossip] = one
		}
		if at := (place{sv.Datacenter, sv.Address()}); t.byPlace[at] == nil || !t.byPlace[at].alive {
			t.byPlace[at] = one
		}
		if one.duplicate {
			continue
		}
		if one.alive {
			t.byDatacenter[sv.Datacenter] = append(t.byDatacenter[sv.Datacenter], one)
		}
		if one.alive || m.Status == gossip.StatusFailed {
			name := strings.TrimSuffix(m.Name, "."+sv.Datacenter)
			remote = append(remote, link.Server{Datacenter: sv.Datacenter, ID: sv.ID, Name: name, Address: one.port, Alive: one.alive})
		}
	}
	for _, sv := range own { // the servers of one datacenter reach each other at their LAN addresses
		if !gossip.IsPlaceholder(sv.WAN.Addr()) {
			continue
		}
		if t.byGossip[sv.WAN] == nil {
			t.byGossip[sv.WAN] = &member{gossip: sv.WAN, datacenter: sv.Datacenter}
		}
		t.byGossip[sv.WAN].port = sv.Addr.String()
	}
	p.table.Store(t)
	p.deps.Links.SetServers(remote)
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.heard, func(at netip.AddrPort, _ time.Time) bool { return t.byGossip[at] == nil })
	maps.DeleteFunc(p.blocked, func(at netip.AddrPort, _ bool) bool { return t.byGossip[at] == nil })
	maps.DeleteFunc(p.deaf, func(at netip.AddrPort, _ time.Time) bool { return t.byGossip[at] == nil })
	clear(p.failed)
}

// hop is the next server on a path. It is reached over a link or, if link is nil, by dialing its server port.
type hop struct {
	link *link.Link
	place
}

// maxHops is how many times a packet or connection may be forwarded. It allows for the hubs of two sites, with one extra hop at
// each.
const maxHops = 4

// hops returns the possible next hops towards the server with the given gossip address, in random order. plain is true if the
// address should be used directly instead.
func (p *Paths) hops(to netip.AddrPort) (ways []hop, plain bool) {
	t := p.table.Load()
	m, placeholder := t.byGossip[to], gossip.IsPlaceholder(to.Addr())
	// A link leads only to its certified datacenter. But a hub that was rebuilt under another name may have a failed member's address.
	if l := p.deps.Links.To(to); l != nil {
		if m == nil || l.Peer.Datacenter == m.datacenter || (!m.alive && !l.Incoming) {
			return []hop{{link: l}}, false
		}
	}
	own := m != nil && m.datacenter == p.cfg.Datacenter && !m.duplicate
	needsNoLink := m == nil || own || !p.deps.Links.Dials()
	switch {
	case !placeholder && !p.inBranch() && needsNoLink:
		return nil, true
	case own && m.port != "", m != nil && p.mayDial(m):
		return []hop{m.hop()}, false
	case own:
	case p.deps.Links.Dials():
		ways = p.linksTowards(m)
	case m != nil:
		ways = p.hubsOf(t, m, maxHops)
	}
	rand.Shuffle(len(ways), func(i, j int) { ways[i], ways[j] = ways[j], ways[i] })
	return ways, false
}

func (m *member) hop() hop { return hop{place: place{m.datacenter, m.port}} }

// linksTowards returns the links that lead to m's datacenter or to m's hubs. If there are none, it returns the links to this
// server's own hubs. m may be nil.
func (p *Paths) linksTowards(m *member) []hop {
	var near, up []hop
	for _, l := range p.deps.Links.All() {
		switch dc := l.Peer.Datacenter; {
		case !l.Up(), p.deps.Links.IsBranch(dc):
		case m != nil && (dc == m.datacenter || slices.Contains(m.via, dc)):
			near = append(near, hop{link: l})
		case !l.Incoming:
			up = append(up, hop{link: l})
		}
	}
	if len(near) > 0 {
		return near
	}
	return up
}

// hubsOf returns a hop for each reachable live server in the hub datacenters of the member m. If a hub's servers cannot be dialed
// either, hubsOf recurses into that hub's own hubs.
func (p *Paths) hubsOf(t *table, m *member, depth int) (ways []hop) {
	for _, dc := range m.via {
		var behind *member
		for _, hub := range t.byDatacenter[dc] {
			switch l := p.linkTo(hub); {
			case hub.gossip == p.cfg.Self, p.deps.Links.IsBranch(dc):
			case l != nil:
				ways = append(ways, hop{link: l})
			case hub.port != "":
				ways = append(ways, hub.hop())
			default:
				behind = hub
			}
		}
		if len(ways) == 0 && behind != nil && depth > 1 {
			ways = p.hubsOf(t, behind, depth-1)
		}
	}
	return ways
}

// Direct reports whether this server reaches the remote server sv without forwarding by a third server: either over a link, or by
// dialing sv's address. It does not use the table, because gossip may report sv before SetMembers does.
func (p *Paths) Direct(sv gossip.AgentMember) bool {
	m := newMember(sv)
	return p.linkTo(m) != nil || p.mayDial(m)
}

// mayDial reports whether this server may dial the server port of the remote member m. A server that has a hub uses only its links.
func (p *Paths) mayDial(m *member) bool { return m.port != "" && !p.deps.Links.Dials() }

// linkTo returns the link to m, or nil. The link's peer must have authenticated as a server of m's datacenter.
func (p *Paths) linkTo(m *member) *link.Link {
	if l := p.deps.Links.To(m.gossip); l != nil && l.Peer.Datacenter == m.datacenter {
		return l
	}
	return nil
}
