package agent

import (
	"context"
	"errors"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// takeOverFormerName handles a catalog that lacks this agent's node name. If the catalog has the node ID under a former name, it
// moves that node here with its services, which an ordinary registration would delete. It returns the reply to read, the request
// for this agent's node. If the agent's token may not write both names, the leader moves the node instead.
func (s *Syncer) takeOverFormerName(ctx context.Context, read *rpc.NodeRequest) (*rpc.NodeReply, error) {
	former, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogNode, &rpc.NodeRequest{Node: s.cfg.NodeID, ReadOptions: read.ReadOptions})
	if err != nil || former.Node == nil {
		return former, err
	}
	if !catalog.EqualFold(former.Node.Name, s.cfg.NodeName) {
		s.state.mu.RLock()
		j := &job{node: s.state.node}
		s.state.mu.RUnlock()
		in := s.change(j).Register
		in.Move = true
		if _, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogRegister, in); err != nil && !errors.Is(err, fault.Denied) {
			return nil, err
		}
	}
	return rpc.Call(ctx, s.deps.Caller, rpc.CatalogNode, read)
}
