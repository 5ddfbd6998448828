package federation

import (
	"context"
	"strings"
	"time"

	"consul.internal/rpc"
	"consul.internal/rpc/push"
)

// peerPingTimeout is the timeout for pinging another server. It is short because the wait delays the ping results for all other
// nodes.
const peerPingTimeout = 100 * time.Millisecond

// PingThrough sets the push server whose subscribed agents Ping and Connected can reach.
func (r *Router) PingThrough(s *push.Server) { r.agents.Store(s) }

// Connected returns the case-folded names of the client agents that have a session at this server.
func (r *Router) Connected() []string {
	if agents := r.agents.Load(); agents != nil {
		return agents.Connected()
	}
	return nil
}

// Ping pings a node. The node may be this server, another server of the local datacenter, or a client agent connected to this
// server.
func (r *Router) Ping(node, nodeID string) (push.Heard, bool) {
	if strings.EqualFold(nodeID, r.cfg.NodeID) {
		pong := r.deps.Pong()
		return push.Heard{At: time.Now(), Synced: pong.Synced}, pong.NodeID != "" && strings.EqualFold(node, r.cfg.NodeName)
	}
	if _, isServer := r.ownServers().find(nodeID); isServer {
		return r.pingServer(rpc.PingNode{Name: node, ID: nodeID})
	}
	if agents := r.agents.Load(); agents != nil {
		return agents.Ping(node, nodeID)
	}
	return push.Heard{}, false
}

// pingServer pings another server by RPC, because servers have no subscription to carry a ping. The leader needs this indirect ping
// when it cannot reach that server itself.
func (r *Router) pingServer(n rpc.PingNode) (push.Heard, bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), peerPingTimeout)
	defer cancel()
	out, err := rpc.Call(ctx, r.To(n.ID), rpc.PoolPing, &rpc.PingRequest{Nodes: []rpc.PingNode{n}, Direct: true})
	if err != nil || len(out.Answers) == 0 {
		return push.Heard{}, false
	}
	return push.Heard{At: began, Synced: out.Answers[0].Synced}, true
}

// AskClients is push.Server.Ask for the client agents of this server.
func (r *Router) AskClients(ctx context.Context, q rpc.Question, to rpc.Audience, got func(node string, a rpc.Answer)) error {
	if agents := r.agents.Load(); agents != nil {
		return agents.Ask(ctx, q, to, got)
	}
	return nil
}
