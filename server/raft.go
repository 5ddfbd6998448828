package server

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// raftPledge answers a server that wants to bootstrap a cluster with this one.
func (s *Server) raftPledge(ctx context.Context, in *rpc.PledgeRequest) (*rpc.PledgeReply, error) {
	return s.Store.Bootstrapper().Answer(ctx, in)
}

func (s *Server) raftStats(_ context.Context, in *rpc.RaftStatsRequest) (*rpc.RaftStatsReply, error) {
	out, err := s.Store.Members().Stats()
	if err != nil && in.ID != "" {
		// The caller only wants this server's identity. A server that is waiting for its log to be repaired still relays other
		// datacenters' names.
		out, err = &rpc.RaftStatsReply{LastContact: -1}, nil
	}
	if err != nil {
		return nil, err
	}
	if out.HasID = s.Store.HasID(in.ID); out.HasID {
		out.Age, out.Uptime = s.deps.ClusterAge(), time.Since(s.started)
	}
	return out, nil
}

// raftDemote turns a server with corrupt data into a non-voter, so that it can repair itself.
func (s *Server) raftDemote(ctx context.Context, in *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) {
	return s.Store.Members().DemoteDamaged(ctx, in)
}

// raftHistory tells another server which history of the data this one holds.
func (s *Server) raftHistory(_ context.Context, in *rpc.RaftHistoryRequest) (*rpc.RaftHistoryReply, error) {
	return s.Store.Forks().Answer(in)
}

// raftForks collects the servers' reports on second histories. It needs no leader, because two histories may both lack one.
func (s *Server) raftForks(ctx context.Context, in *rpc.RaftConfigurationRequest) (*rpc.RaftForksReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return &rpc.RaftForksReply{Servers: s.Store.Forks().Reports(ctx)}, nil
}

// raftSum returns the checksum of this server's state at a checkpoint.
func (s *Server) raftSum(ctx context.Context, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
	return s.Store.Comparer().Answer(ctx, in)
}

// raftCompare checks whether all servers have the same state checksum.
func (s *Server) raftCompare(ctx context.Context, in *rpc.RaftCompareRequest) (*rpc.RaftCompareReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return s.Store.Comparer().Compare(ctx)
}

// raftLeave removes the calling server from the raft cluster. It succeeds even if the server is not
// a member.
func (s *Server) raftLeave(ctx context.Context, in *rpc.RaftPeerRequest) (*rpc.Empty, error) {
	err := s.Store.Members().RemoveServer(ctx, in.ID)
	if err != nil && fault.Of(err) != fault.NotFound {
		return nil, err
	}
	return new(rpc.Empty), nil
}

// raftConfiguration returns the raft configuration. Unless the request allows stale data, it must be
// answered by the leader, which knows each follower's replication progress.
func (s *Server) raftConfiguration(ctx context.Context, in *rpc.RaftConfigurationRequest) (*rpc.RaftConfigurationReply, error) {
	if err := s.checkConsistency(ctx, &in.ReadOptions); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	out, err := s.Store.Members().Configuration(ctx)
	if err != nil {
		return nil, err
	}
	for _, sv := range out.Servers {
		if node, ok := s.Store.State().Node(sv.ID); ok && sv.Status == "" && node.Name != s.Config.Node {
			sv.CatalogName = node.Name
		}
	}
	for _, sv := range s.Store.Members().Removed() {
		if sv.Voters > 0 {
			out.Expired = append(out.Expired, sv.Name)
		}
	}
	return out, nil
}

func (s *Server) raftRemovePeer(ctx context.Context, in *rpc.RaftPeerRequest) (*rpc.Empty, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Write); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.Store.Members().RemovePeer(ctx, in.ID, in.Address)
}

func (s *Server) raftTransferLeader(ctx context.Context, in *rpc.RaftPeerRequest) (*rpc.RaftTransferReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Write); err != nil {
		return nil, err
	}
	if err := s.Store.Members().TransferLeadership(ctx, in.ID); err != nil {
		return nil, err
	}
	return &rpc.RaftTransferReply{Success: true}, nil
}

func (s *Server) autopilotGet(ctx context.Context, in *rpc.AutopilotRequest) (*catalog.Autopilot, error) {
	if err := s.checkConsistency(ctx, &in.ReadOptions); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	c := s.Store.Autopilot().Config()
	return &c, nil
}

func (s *Server) autopilotSet(ctx context.Context, in *rpc.AutopilotSetRequest) (*rpc.AutopilotSetReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Write); err != nil {
		return nil, err
	}
	set, err := s.Store.Autopilot().SetConfig(ctx, in.Config, in.CAS)
	if err != nil {
		return nil, err
	}
	return &rpc.AutopilotSetReply{Set: set}, nil
}

func (s *Server) autopilotHealth(ctx context.Context, in *rpc.AutopilotRequest) (*rpc.AutopilotHealthReply, error) {
	if err := s.requireLease(ctx, in.Target); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return s.Store.Autopilot().Health()
}

func (s *Server) autopilotState(ctx context.Context, in *rpc.AutopilotRequest) (*rpc.AutopilotStateReply, error) {
	if err := s.requireLease(ctx, in.Target); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return s.Store.Autopilot().State()
}

// authorizeOperator returns an error if a request is for another datacenter or its token lacks
// the operator permission.
func (s *Server) authorizeOperator(ctx context.Context, t rpc.Target, want acl.Access) error {
	if err := s.CheckDatacenter(t); err != nil {
		return err
	}
	if want == acl.Write {
		return s.AuthorizeWrite(ctx, t, acl.Operator, "")
	}
	return s.Authorize(ctx, t, acl.Operator, "", want)
}

// checkConsistency enforces the consistency mode for reads that bypass the state tables: only the
// leader may answer, unless the request allows stale data.
func (s *Server) checkConsistency(ctx context.Context, opts *rpc.ReadOptions) error {
	switch opts.Consistency {
	case rpc.Stale:
		return s.CheckDatacenter(opts.Target)
	case rpc.Consistent:
		return s.requireLeader(ctx, opts.Target)
	}
	return s.requireLease(ctx, opts.Target)
}

// requireLease is like requireLeader, but takes the leader's lease for a confirmation, as a read of default consistency does.
func (s *Server) requireLease(ctx context.Context, t rpc.Target) error {
	if s.Store.HasLease() {
		return s.CheckDatacenter(t)
	}
	return s.requireLeader(ctx, t)
}

// requireLeader returns an error unless the request is for this datacenter and a quorum confirms
// that this server is the leader.
func (s *Server) requireLeader(ctx context.Context, t rpc.Target) error {
	if err := s.CheckDatacenter(t); err != nil {
		return err
	}
	return s.VerifyLeader(ctx)
}
