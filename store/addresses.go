package store

import (
	"context"
	"crypto/sha256"
	"net/netip"
	"slices"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// This file frees a server's address for another server, because raft refuses a configuration in which two servers have one address.
//
// Servers that have exchanged their addresses would each wait for the other. The holder is therefore parked first: it keeps its vote
// under a placeholder, until the leader has checked its own new address. The transport dials the address from the gossip pool meanwhile.
//
// For example, a and b restart with each other's addresses, and a is elected. It parks b and takes b's former address. When b is seen
// in the pool, it gets a's former address, which is free by then.

// freeAddress takes the address of claimant from the server that has it in servers. The caller has begun a change of membership, and
// has seen claimant answer at that address.
func (m Members) freeAddress(ctx context.Context, n *node, servers []raft.Server, claimant raft.Server) error {
	i := slices.IndexFunc(servers, func(sv raft.Server) bool { return sv.Address == claimant.Address && sv.ID != claimant.ID })
	if i < 0 || m.s.HasID(string(servers[i].ID)) {
		return nil
	}
	holder := servers[i].ID
	log := m.s.logger.With(
		zap.String("id", string(holder)), zap.String("address", string(claimant.Address)), zap.String("new", string(claimant.ID)))
	isMember := slices.ContainsFunc(servers, func(sv raft.Server) bool { return sv.ID == claimant.ID })
	current, alive := m.liveAddress(holder)
	switch {
	case isMember, alive && current != claimant.Address: // a member is no reinstalled machine, so the holder may only be late
		log.Info("another server has the address of a raft server now; that server keeps its place, and gets its new address when it answers")
		return m.awaitChange(ctx, n, n.AddNonvoter(holder, parkedAddress(holder), 0, 0)) // a voter stays a voter
	case !alive: // the machine was reinstalled
		log.Info("removing a server from raft because another one has its address now")
		return m.awaitChange(ctx, n, n.RemoveServer(holder, 0, 0))
	}
	return nil // gossip has yet to show whether the holder has moved or failed
}

// liveAddress returns the address at which the gossip pool lists a server as alive.
func (m Members) liveAddress(id raft.ServerID) (raft.ServerAddress, bool) {
	for _, c := range m.s.deps.Pool() {
		if c.ID == string(id) && c.Status == "alive" {
			return raft.ServerAddress(c.Address), true
		}
	}
	return "", false
}

// isGone reports whether the gossip pool has no live server with the given ID.
func (m Members) isGone(id string) bool {
	_, alive := m.liveAddress(raft.ServerID(id))
	return !alive
}

// parkedAddress returns the placeholder of a server. It lies in 100::/64, which RFC 6666 reserves for discarded traffic.
func parkedAddress(id raft.ServerID) raft.ServerAddress {
	const discardPort = 9
	sum, ip := sha256.Sum256([]byte(id)), [16]byte{0: 1}
	copy(ip[8:], sum[:])
	return raft.ServerAddress(netip.AddrPortFrom(netip.AddrFrom16(ip), discardPort).String())
}
