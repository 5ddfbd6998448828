package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// dnsFaults returns the DNS failures on this server and on the agents subscribed to it.
func (s *Server) dnsFaults(ctx context.Context) rpc.DNSFaults {
	out := rpc.DNSFaults{RefusedTokens: s.deps.RefusedAgents(), Twins: s.deps.Twins()}
	if _, err := s.NameFilter(acl.NoWait(ctx), s.deps.DNSToken()); errors.Is(err, fault.Denied) {
		out.RefusedTokens = append(out.RefusedTokens, s.Config.Node)
	}
	for _, address := range s.deps.DeadRecursors(ctx) {
		out.DeadRecursors = append(out.DeadRecursors, rpc.DeadRecursor{Node: s.Config.Node, Address: address})
	}
	return out
}

// allDNSFaults merges the dnsFaults of all live servers.
func (s *Server) allDNSFaults(ctx context.Context) *rpc.DisconnectedReply {
	out := &rpc.DisconnectedReply{DNSFaults: s.dnsFaults(ctx)}
	ctx, cancel := context.WithTimeout(ctx, rpc.OverviewWait)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, peer := range s.Peers() {
		wg.Go(func() {
			reply, err := rpc.Call(ctx, peer, rpc.PoolConnected, &rpc.ConnectedRequest{Faults: true})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Incomplete = true
				return
			}
			out.RefusedTokens = append(out.RefusedTokens, reply.Faults.RefusedTokens...)
			out.DeadRecursors = append(out.DeadRecursors, reply.Faults.DeadRecursors...)
			out.Twins = append(out.Twins, reply.Faults.Twins...)
		})
	}
	wg.Wait()
	slices.Sort(out.RefusedTokens)
	out.RefusedTokens = slices.Compact(out.RefusedTokens)
	slices.SortStableFunc(out.DeadRecursors, func(a, b rpc.DeadRecursor) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortStableFunc(out.Twins, func(a, b rpc.Twins) int { return cmp.Compare(a.Node, b.Node) })
	out.Twins = slices.CompactFunc(out.Twins, func(a, b rpc.Twins) bool { return a.Node == b.Node })
	return out
}
