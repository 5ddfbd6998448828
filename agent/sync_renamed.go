package agent

import (
	"context"
	"errors"
	"net/netip"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// takeOverFormerName handles a catalog that lacks this agent's node name. If the catalog has the node ID under a former name, it
// moves that node here with its services, which an ordinary registration would delete. It returns the reply to read, the request
// for this agent's node. If the agent's token may not write both names, the leader moves the node instead.
func (s *Syncer) takeOverFormerName(ctx context.Context, read *rpc.NodeRequest) (*rpc.NodeReply, error) {
	byID := *read
	byID.Node = s.cfg.NodeID
	former, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogNode, &byID)
	if err != nil {
		return nil, err
	}
	if err := s.checkNotCopy(ctx, former.Node); err != nil || former.Node == nil {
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

// checkNotCopy returns an error if a running agent with another name has this agent's node ID. A registration would take that agent's
// node away. former is the node that has the ID in the catalog; it is nil if there is none, or if the token may not read it.
func (s *Syncer) checkNotCopy(ctx context.Context, former *catalog.Node) error {
	var suspect netip.Addr
	if former != nil {
		suspect, _ = netip.ParseAddr(former.Address) // an agent's node has an IP address
	}
	if holder := s.deps.IDHolder(ctx, suspect); holder != "" {
		return fault.Newf(fault.Conflict, "the running agent %q has this agent's node ID %s", holder, s.cfg.NodeID)
	}
	return nil
}
