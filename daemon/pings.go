package daemon

import (
	"context"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/gossip"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
)

// pong answers a server's ping.
func (d *Daemon) pong() push.Pong {
	if !d.present.Load() {
		return push.Pong{}
	}
	return push.Pong{NodeID: d.nodeID, Token: d.tokens.Agent(), Synced: d.local.Synced()}
}

// peerPingTimeout is how long a server waits for another one, which delays its answers about all other nodes.
const peerPingTimeout = 100 * time.Millisecond

// ping pings an agent that is connected to this server or another server, or answers for the server itself.
func (d *Daemon) ping(node, nodeID string) (push.Heard, bool) {
	if strings.EqualFold(nodeID, d.nodeID) {
		pong := d.pong()
		return push.Heard{At: time.Now(), Synced: pong.Synced}, pong.NodeID != "" && strings.EqualFold(node, d.settings.Node.Name)
	}
	if _, isServer := d.pools.Servers()[nodeID]; isServer {
		return d.pingServer(rpc.PingNode{Name: node, ID: nodeID})
	}
	if names := d.pushServer.Load(); names != nil {
		return names.Ping(node, nodeID)
	}
	return push.Heard{}, false
}

// pingServer asks another server about itself. Servers have no subscription, and the leader may not reach this one.
func (d *Daemon) pingServer(n rpc.PingNode) (push.Heard, bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), peerPingTimeout)
	defer cancel()
	out, err := rpc.Call(ctx, d.router.To(n.ID), rpc.PoolPing, &rpc.PingRequest{Nodes: []rpc.PingNode{n}})
	if err != nil || len(out.Answers) == 0 {
		return push.Heard{}, false
	}
	return push.Heard{At: began, Synced: out.Answers[0].Synced}, true
}

// mayWriteNode reports whether an agent with this token may speak for a node.
func (d *Daemon) mayWriteNode(ctx context.Context, token, node string) bool {
	return d.srv.Authorize(ctx, rpc.Target{Token: token}, acl.Node, node, acl.Write) == nil
}

// liveServers returns a Caller for each live server of the datacenter, this one included, by node ID.
func (d *Daemon) liveServers() map[string]rpc.Caller {
	out := map[string]rpc.Caller{}
	for id, sv := range d.pools.Servers() {
		if sv.Status == gossip.StatusAlive {
			out[id] = d.router.To(id)
		}
	}
	return out
}
