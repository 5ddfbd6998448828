package paths

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"consul.internal/gossip"
	"consul.internal/rpc/link"
)

// SetPool lets the gossip of the open WAN pool cross links with branches. Until then that gossip is dropped.
func (p *Paths) SetPool(pool *gossip.Pool) {
	p.border.Store(pool.NewBorder(gossip.BorderDeps{IsBranch: p.deps.Links.IsBranch, UsedOutside: p.usedOutside, Send: p.sendToMember}))
}

func (p *Paths) usedOutside(datacenter, id string) bool {
	return slices.ContainsFunc(p.table.Load().byID[strings.ToLower(id)], func(m *member) bool { return m.datacenter != datacenter })
}

func (p *Paths) sendToMember(to netip.AddrPort, data []byte) {
	pk := packet{peer: to, data: data}
	if to == p.cfg.Self {
		p.put(pk)
		return
	}
	ways, plain := p.onward(to, 0, true)
	_ = p.send(pk, ways, plain) // packets may be lost
}

// spread calls gossip.Border.Spread if the pool of a hub sends pk over a link to a branch.
func (p *Paths) spread(pk packet, ways []hop) {
	if b := p.border.Load(); b != nil && len(ways) > 0 && p.crosses(ways[0].link) && !p.inBranch() {
		b.Spread(pk.data)
	}
}

// ExchangePeer returns the member with which to exchange the pool's state, in place of the member that gossip has drawn.
// An exchange with another branch would teach nothing but that branch's own servers, so a server of its hub takes its place.
func (p *Paths) ExchangePeer(drawn netip.AddrPort) netip.AddrPort {
	t := p.table.Load()
	m := t.byGossip[drawn]
	if m == nil || m.datacenter == p.cfg.Datacenter || !p.deps.Links.IsBranch(m.datacenter) || p.linkTo(m) != nil {
		return drawn
	}
	var hubs []netip.AddrPort
	for _, dc := range m.via {
		for _, hub := range t.byDatacenter[dc] {
			if hub.gossip != p.cfg.Self {
				hubs = append(hubs, hub.gossip)
			}
		}
	}
	if len(hubs) == 0 {
		return drawn
	}
	return hubs[rand.IntN(len(hubs))]
}

// inBranch reports whether this server belongs to a branch.
func (p *Paths) inBranch() bool { return p.deps.Links.IsBranch(p.cfg.Datacenter) }

// crosses reports whether either end of l is a branch. l may be nil.
func (p *Paths) crosses(l *link.Link) bool {
	return l != nil && (p.inBranch() || p.deps.Links.IsBranch(l.Peer.Datacenter))
}

// carries reports whether a connection of kind k may use l, which may be nil.
// Calls to and from a branch cannot use forwarded connections, because they must pass through the hub's router, which restricts them.
func (p *Paths) carries(l *link.Link, k kind) bool {
	return !p.crosses(l) || (k != kindServer && p.border.Load() != nil)
}

func neighbor(l *link.Link) gossip.Neighbor {
	return gossip.Neighbor{Datacenter: l.Peer.Datacenter, Addr: l.Peer.Gossip}
}

// export returns a packet's data in the form that is sent over l, or nil if the packet is dropped. l may be nil.
func (p *Paths) export(l *link.Link, data []byte) []byte {
	switch {
	case !p.crosses(l):
		return data
	case !p.carries(l, kindPackets):
		return nil
	}
	return p.border.Load().Export(neighbor(l), data)
}
