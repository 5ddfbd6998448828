package daemon

import (
	"context"
	"strconv"

	"consul.internal/gossip"
	"consul.internal/httpapi"
	"consul.internal/internal/fault"
)

// memberList lets the HTTP API show and control the pools.
type memberList struct{ p *pools }

var _ httpapi.Pool = memberList{}

// MemberList returns an adapter that implements httpapi.Pool.
func (p *pools) MemberList() memberList { return memberList{p} }

// statusAlive is serf's status code for a live member.
const statusAlive = int(gossip.StatusAlive)

// Self returns this agent's member record in the LAN pool, or in the WAN pool if wan is true.
func (v memberList) Self(wan bool) httpapi.Member {
	s := v.p.cfg
	if pool := v.p.lan.Load(); pool != nil && !wan {
		return toMember(pool.Local().Member)
	}
	m := httpapi.Member{
		Name: s.Node.Name, Addr: s.Addresses.AdvertiseLAN.String(), Port: uint16(max(s.Ports.SerfLAN, 0)),
		Status: statusAlive, Tags: lanConfig(s, v.p.nodeID).Identity.Tags(),
		ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 4,
	}
	if wan {
		m.Name += "." + s.Node.Datacenter
		m.Addr, m.Port = s.Addresses.AdvertiseWAN.String(), uint16(max(s.Ports.SerfWAN, 0))
	}
	return m
}

// Members returns the members of the LAN pool, or of the WAN pool if wan is true.
func (v memberList) Members(wan bool) (out []httpapi.Member) {
	if wan {
		if !v.p.cfg.Server.Enabled {
			return nil
		}
		w := v.p.wan.Load()
		if w == nil {
			return []httpapi.Member{v.Self(true)}
		}
		for _, m := range w.Members() {
			out = append(out, toMember(m.Member))
		}
		return out
	}
	members := v.p.members()
	for _, m := range members {
		out = append(out, toMember(m.Member))
	}
	return out
}

// Join joins the LAN or WAN pool through addrs and returns the number of members contacted.
func (v memberList) Join(ctx context.Context, addrs []string, wan bool) (int, error) {
	pool, all := v.p.lan.Load(), v.p.wan.Load()
	switch {
	case wan && all == nil:
		return 0, fault.Newf(fault.Invalid, "only servers can join the WAN pool, and only if ports.serf_wan is set")
	case wan:
		return all.Join(ctx, addrs)
	case pool == nil:
		return 0, fault.Newf(fault.Unavailable, "this agent is starting and has not opened its gossip pool yet; try again in a few seconds")
	}
	return pool.Join(ctx, addrs)
}

// toMember converts a gossip member to its HTTP API representation.
func toMember(m gossip.Member) httpapi.Member {
	return httpapi.Member{
		Name: m.Name, Addr: m.Addr.String(), Port: m.Port, Tags: m.Tags, Status: int(m.Status),
		ProtocolMin: m.ProtocolMin, ProtocolMax: m.ProtocolMax, ProtocolCur: m.ProtocolCur,
		DelegateMin: m.DelegateMin, DelegateMax: m.DelegateMax, DelegateCur: m.DelegateCur,
	}
}

// Stats returns the pools' statistics under the keys "serf_lan" and "serf_wan".
func (v memberList) Stats() map[string]map[string]string {
	out := map[string]map[string]string{"serf_lan": {"members": strconv.Itoa(0)}}
	if pool := v.p.lan.Load(); pool != nil {
		out["serf_lan"] = pool.Stats()
	}
	if w := v.p.wan.Load(); w != nil {
		out["serf_wan"] = w.Stats()
	}
	return out
}

// Servers returns the number of known servers in the local datacenter.
func (v memberList) Servers() int { return len(*v.p.servers.Load()) }
