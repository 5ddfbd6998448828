package server

import (
	"context"
	"slices"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/server/backend"
	"go.uber.org/zap"
)

// AdoptNodes updates the Datacenter field of the catalog's nodes after the datacenter was renamed. Nodes with the old name would
// count as remote, and DNS would return their WAN addresses. AdoptNodes runs on the leader, and returns when all nodes are
// updated.
func (s *Server) AdoptNodes(ctx context.Context) {
	for warned := false; ctx.Err() == nil; warned = true {
		_, all := s.Store.State().Nodes(nil)
		var ops []kv.Op
		var former string
		for _, n := range all {
			if n.Datacenter != "" && !catalog.EqualFold(n.Datacenter, s.Config.Datacenter) {
				op := &kv.NodeOp{Verb: kv.CAS, Node: *n}
				former, op.Node.Datacenter = n.Datacenter, s.Config.Datacenter
				ops = append(ops, kv.Op{Node: op})
			}
		}
		if len(ops) == 0 {
			return
		}
		if !warned {
			s.Log.Warn("this datacenter has been renamed; tokens, policies and certificates for the former name do not work here. "+
				"Follow docs/guides/rename.md",
				zap.String("former", former), zap.String("datacenter", s.Config.Datacenter))
		}
		for part := range slices.Chunk(ops, kv.MaxOps) {
			if _, err := s.Store.Transact(ctx, part); err != nil { // a node has changed meanwhile, or the leadership has ended
				s.Log.Debug("could not give nodes the new name of their datacenter; retrying", zap.Error(err))
			}
		}
		sleep.For(ctx, backend.RetryMin)
	}
}
