package pools

import (
	"context"
	"slices"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

// Joining the WAN pool reveals only live members. If a remote datacenter is down, a server with an empty disk learns of it a few
// seconds later, from the other local servers (wan/missing.go). Until then, the server must not report that the datacenter does not
// exist (R1). The same applies to a server that restarts after a leave, because a leave erases the saved datacenters.

const (
	// learnLimit is the longest time that a server compares its datacenters with its peers'. Their lists may never match, for example
	// if only some servers follow a Consul cluster.
	learnLimit = time.Minute
	learnTick  = 250 * time.Millisecond
)

// isLearning reports whether this server may still lack a datacenter that the other local servers know. This happens after a first
// start, or a restart after a leave.
func (p *Pools) isLearning() bool {
	single := p.self.Bootstrap || p.self.Expect == 1 // a single-server cluster has no peers to ask
	return p.learning.Load() && (len(p.otherServers()) > 0 || (!single && len(p.WANDatacenters()) > 1))
}

// learnDatacenters waits until this server knows all of its peers' datacenters, or for learnLimit, and then clears p.learning.
// The timer starts when this server discovers another server. Until then, p.learning has no effect on answers.
func (p *Pools) learnDatacenters(ctx context.Context, hadCluster bool) {
	defer p.learning.Store(false)
	// A leave also erases the saved list of local servers. A server that finds no other servers may be cut off, unless it can become
	// the leader without them.
	cutOff := func() bool { return hadCluster && len(p.Peers()) == 0 && !p.deps.Leads() }
	for cutOff() && !p.isLearning() && sleep.For(ctx, learnTick) {
	}
	ctx, cancel := context.WithTimeout(ctx, learnLimit)
	defer cancel()
	for (cutOff() || !p.knowsWhatPeersKnow(ctx)) && sleep.For(ctx, learnTick) {
	}
}

// knowsWhatPeersKnow reports whether this server knows every datacenter that the other local servers list. At least one peer must
// answer. Without peers, it reports true once this server has a raft cluster.
func (p *Pools) knowsWhatPeersKnow(ctx context.Context) bool {
	peers := p.Peers()
	if len(peers) == 0 {
		return p.deps.ClusterID() != ""
	}
	lacks := func(dc string) bool { return !slices.Contains(p.Datacenters(), dc) }
	var answered bool
	for _, peer := range peers {
		ctx, cancel := context.WithTimeout(ctx, datacentersTimeout)
		out, err := rpc.Call(ctx, peer, rpc.CatalogDatacenters, &rpc.DatacentersRequest{})
		cancel()
		if err == nil && slices.ContainsFunc(out.Datacenters, lacks) {
			return false
		}
		answered = answered || err == nil
	}
	return answered
}
