package server

import (
	"context"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
)

// maxDisconnectedSeries limits how many disconnected agents get their own metric series.
const maxDisconnectedSeries = 100

// poolConnected tells the leader which agents have a push session with this server.
func (s *Server) poolConnected(ctx context.Context, in *rpc.ConnectedRequest) (*rpc.ConnectedReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if in.Faults {
		return &rpc.ConnectedReply{Faults: s.dnsFaults(ctx)}, nil
	}
	return &rpc.ConnectedReply{Nodes: s.deps.Connected()}, nil
}

func (s *Server) operatorDisconnected(ctx context.Context, in *rpc.DisconnectedRequest) (*rpc.DisconnectedReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if !s.Store.IsLeader() {
		return nil, s.notLeader()
	}
	v, err := s.Filter(ctx, in.Target)
	if err == nil {
		err = v.Need(acl.Operator, "", acl.Read)
	}
	if err != nil {
		return nil, err
	}
	out := s.allDNSFaults(ctx)
	out.RefusedTokens = slices.DeleteFunc(out.RefusedTokens, func(node string) bool { return !v.MayRead(acl.Node, node) })
	out.DeadRecursors = slices.DeleteFunc(out.DeadRecursors, func(d rpc.DeadRecursor) bool { return !v.MayRead(acl.Agent, d.Node) })
	out.Twins = slices.DeleteFunc(out.Twins, func(t rpc.Twins) bool { return !v.MayRead(acl.Node, t.Node) })
	out.FullSteeredPorts = slices.DeleteFunc(s.deps.FullSteeredPorts(), func(node string) bool { return !v.MayRead(acl.Node, node) })
	if o := s.deps.OtherCluster(); o != nil && !slices.ContainsFunc(o.Servers, func(node string) bool { return !v.MayRead(acl.Node, node) }) {
		out.OtherCluster = o
	}
	for _, a := range s.deps.Disconnected() {
		if v.MayRead(acl.Node, a.Node) {
			out.Agents = append(out.Agents, a)
		}
	}
	return out, nil
}

// publishDisconnected registers the metrics that count and identify the agents that are connected to no server. Only the leader
// reports such agents.
func (s *Server) publishDisconnected(r *metrics.Registry, dc metrics.Label) {
	r.OnCollect(func() { r.Gauge(metrics.DisconnectedAgents, dc).Set(float64(len(s.deps.Disconnected()))) })
	r.GaugeSet(metrics.DisconnectedAgent, func() (out []metrics.GaugeSeries) {
		all := s.deps.Disconnected()
		for _, a := range all[:min(len(all), maxDisconnectedSeries)] {
			out = append(out, metrics.GaugeSeries{Labels: []metrics.Label{dc, {Name: "node", Value: a.Node}}, Value: 1})
		}
		return out
	})
}
