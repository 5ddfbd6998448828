package federation

import (
	"context"
	"strings"
	"time"

	"consul.internal/rpc"
	"consul.internal/rpc/push"
)

// peerPingTimeout is how long a server waits for another one, which delays its answers about all other nodes.
const peerPingTimeout = 100 * time.Millisecond

// PingThrough lets Ping and Connected reach the agents that subscribe at s.
func (r *Router) PingThrough(s *push.Server) { r.agents.Store(s) }

// Connected returns the folded names of the client agents that have a session at this server.
func (r *Router) Connected() []string {
	if agents := r.agents.Load(); agents != nil {
		return agents.Connected()
	}
	return nil
}

// Ping pings an agent that is connected to this server or another server, or answers for the server itself.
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

// pingServer asks another server about itself. Servers have no subscription, and the leader may not reach this one.
func (r *Router) pingServer(n rpc.PingNode) (push.Heard, bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), peerPingTimeout)
	defer cancel()
	out, err := rpc.Call(ctx, r.To(n.ID), rpc.PoolPing, &rpc.PingRequest{Nodes: []rpc.PingNode{n}})
	if err != nil || len(out.Answers) == 0 {
		return push.Heard{}, false
	}
	return push.Heard{At: began, Synced: out.Answers[0].Synced}, true
}
