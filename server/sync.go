package server

import (
	"context"
	"errors"
	"strings"
	"sync"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// catalogSync applies one agent's pending changes. Changes in the same phase are proposed concurrently,
// so that raft can batch them into a single log write.
func (s *Server) catalogSync(ctx context.Context, in *rpc.SyncRequest) (*rpc.SyncReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if len(in.Changes) > rpc.MaxSyncChanges {
		return nil, fault.Newf(fault.Invalid, "the request has %d changes of services and checks; the maximum is %d",
			len(in.Changes), rpc.MaxSyncChanges)
	}
	if !s.Store.IsLeader() {
		return nil, s.notLeader()
	}
	var phases [syncPhases][]int
	for i, c := range in.Changes {
		p, err := phaseOf(c)
		if err != nil {
			return nil, err
		}
		phases[p] = append(phases[p], i)
	}
	indexes, errs := make([]uint64, len(in.Changes)), make([]error, len(in.Changes))
	agentID := senderOf(in)
	for _, list := range phases {
		var wg sync.WaitGroup
		for _, i := range list {
			wg.Go(func() { indexes[i], errs[i] = s.syncChange(ctx, in.Changes[i], agentID) })
		}
		wg.Wait()
	}
	s.Store.AnnounceCommit() // the agent waits until its own server has pushed the changes
	return syncReply(indexes, errs)
}

// The phases of a sync, in order. Each is committed before the next begins, since later phases
// depend on earlier ones.
const (
	phaseDeregister = iota
	phaseNode
	phaseService
	phaseChecks
	syncPhases
)

func phaseOf(c rpc.SyncChange) (int, error) {
	switch {
	case (c.Register == nil) == (c.Deregister == nil):
		return 0, fault.Newf(fault.Invalid, "each change of a service or check must be either a registration or a deregistration")
	case c.Deregister != nil:
		return phaseDeregister, nil
	case !c.Register.SkipNodeUpdate:
		return phaseNode, nil
	case c.Register.Service != nil:
		return phaseService, nil
	}
	return phaseChecks, nil
}

func (s *Server) syncChange(ctx context.Context, c rpc.SyncChange, agentID string) (uint64, error) {
	if c.Deregister != nil {
		return s.deregisterAt(ctx, c.Deregister, agentID)
	}
	index, err := s.registerAt(ctx, c.Register, agentID)
	if err == nil && !c.Register.SkipNodeUpdate {
		if _, ok := s.Store.State().Inventory(nil).Check(c.Register.Node.Name, catalog.SerfHealth); !ok {
			s.deps.LacksHealth(c.Register.Node.Name)
		}
	}
	return index, err
}

// senderOf returns the node ID of the agent that sent the request. It returns "" if the request has no registration, because only
// registrations carry the ID.
func senderOf(in *rpc.SyncRequest) string {
	for _, c := range in.Changes {
		if c.Register != nil && c.Register.Node != nil {
			return c.Register.Node.ID
		}
	}
	return ""
}

// checkOwner rejects an agent's change if the node name is registered with a different node ID. The change would replace the other
// node's services, and make the agent's services resolve to the other node's address. An empty agentID skips the check; it means
// that the sender is not known to be an agent.
func (s *Server) checkOwner(node, agentID string) error {
	if agentID == "" {
		return nil
	}
	if n, ok := s.Store.State().Node(node); ok && n.ID != "" && !strings.EqualFold(n.ID, agentID) {
		return fault.Newf(fault.Conflict,
			"node name %q belongs to a node with another ID than this agent's: choose another node_name, or stop that node", node)
	}
	return nil
}

// syncReply combines the per-change results. If nothing was applied because this server is not the
// leader, it returns that error, so that the router resends the whole request to the leader.
func syncReply(indexes []uint64, errs []error) (*rpc.SyncReply, error) {
	out := &rpc.SyncReply{Results: make([]rpc.SyncResult, len(errs))}
	var notLeader error
	unknown := false // a change may have been applied, so the router must not repeat the request
	for i, err := range errs {
		out.Results[i] = rpc.NewSyncResult(err)
		switch {
		case err == nil:
			out.Index = max(out.Index, indexes[i])
		case errors.Is(err, fault.NotLeader), errors.Is(err, fault.NoLeader):
			notLeader = err
		case errors.Is(err, fault.Unknown):
			unknown = true
		}
	}
	if out.Index == 0 && notLeader != nil && !unknown {
		return nil, notLeader
	}
	return out, nil
}

// notLeader returns a NotLeader error, or a NoLeader error if no leader is known.
func (s *Server) notLeader() error {
	if s.Store.LeaderID() == "" {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return fault.Newf(fault.NotLeader, "this server is not the leader, which must handle this request; try again")
}
