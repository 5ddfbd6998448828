package pools

import (
	"context"
	"slices"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

// A join of the WAN pool brings only the live members. A server with an empty disk therefore learns of a datacenter that is down
// some seconds later, from the other servers of its own (wan/missing.go). Until then it must not call that datacenter unknown (R1).
// The same holds for a server that has left, because a leave erases the saved datacenters.

const (
	// learnLimit ends that doubt if the servers go on to differ, as when only some of them follow a cluster of Consul.
	learnLimit = time.Minute
	learnTick  = 250 * time.Millisecond
	// aloneAfter is how long a server that has left looks for the other servers of its datacenter, which it has forgotten too.
	aloneAfter = 3 * time.Second
)

// isLearning reports whether this server is new or has left, and may lack a datacenter that the other servers of its own know.
func (p *Pools) isLearning() bool {
	single := p.self.Bootstrap || p.self.Expect == 1 // it expects no other server that it could ask
	return p.learning.Load() && (len(p.otherServers()) > 0 || !single && len(p.WANDatacenters()) > 1)
}

// learnDatacenters ends isLearning.
func (p *Pools) learnDatacenters(ctx context.Context, hadCluster bool) {
	defer p.learning.Store(false)
	ctx, cancel := context.WithTimeout(ctx, learnLimit)
	defer cancel()
	for hadCluster && len(p.Peers()) == 0 && time.Since(p.opened) < aloneAfter && sleep.For(ctx, learnTick) {
	}
	for !p.knowsWhatPeersKnow(ctx) && sleep.For(ctx, learnTick) {
	}
}

// knowsWhatPeersKnow reports whether some other server of the datacenter answers, and none names a datacenter that this one lacks.
// The only server of a cluster has nobody to ask.
func (p *Pools) knowsWhatPeersKnow(ctx context.Context) bool {
	peers := p.Peers()
	if len(peers) == 0 {
		return p.deps.ClusterID() != ""
	}
	lacks := func(dc string) bool { return !slices.Contains(p.serverDatacenters(), dc) }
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
