package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// pledge answers a server that wants to bootstrap a cluster with this one.
func (s raftOps) pledge(ctx context.Context, in *rpc.PledgeRequest) (*rpc.PledgeReply, error) {
	return s.Store.Bootstrapper().Answer(ctx, in)
}

func (s raftOps) stats(_ context.Context, in *rpc.RaftStatsRequest) (*rpc.RaftStatsReply, error) {
	out, err := s.Store.Members().Stats()
	if err != nil {
		return nil, err
	}
	out.HasID = s.Store.HasID(in.ID)
	return out, nil
}

// demote turns a server with corrupt data into a non-voter, so that it can repair itself.
func (s raftOps) demote(ctx context.Context, in *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) {
	return s.Store.Members().DemoteDamaged(ctx, in)
}

// sum returns the checksum of this server's state at a checkpoint.
func (s raftOps) sum(ctx context.Context, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
	return s.Store.Comparer().Answer(ctx, in)
}

// compare checks whether all servers have the same state checksum.
func (s raftOps) compare(ctx context.Context, in *rpc.RaftCompareRequest) (*rpc.RaftCompareReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return s.Store.Comparer().Compare(ctx)
}

// leave removes the calling server from the raft cluster. It succeeds even if the server is not
// a member.
func (s raftOps) leave(ctx context.Context, in *rpc.RaftPeerRequest) (*rpc.Empty, error) {
	err := s.Store.Members().RemoveServer(ctx, in.ID)
	if err != nil && fault.Of(err) != fault.NotFound {
		return nil, err
	}
	return new(rpc.Empty), nil
}

// configuration returns the raft configuration. Unless the request allows stale data, it must be
// answered by the leader, which knows each follower's replication progress.
func (s raftOps) configuration(ctx context.Context, in *rpc.RaftConfigurationRequest) (*rpc.RaftConfigurationReply, error) {
	if err := s.checkConsistency(ctx, &in.ReadOptions); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return s.Store.Members().Configuration(ctx)
}

func (s raftOps) removePeer(ctx context.Context, in *rpc.RaftPeerRequest) (*rpc.Empty, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Write); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.Store.Members().RemovePeer(ctx, in.ID, in.Address)
}

func (s raftOps) transferLeader(ctx context.Context, in *rpc.RaftPeerRequest) (*rpc.RaftTransferReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Write); err != nil {
		return nil, err
	}
	if err := s.Store.Members().TransferLeadership(ctx, in.ID); err != nil {
		return nil, err
	}
	return &rpc.RaftTransferReply{Success: true}, nil
}

func (s autopilotOps) get(ctx context.Context, in *rpc.AutopilotRequest) (*catalog.Autopilot, error) {
	if err := s.checkConsistency(ctx, &in.ReadOptions); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	c := s.Store.Autopilot().Config()
	return &c, nil
}

func (s autopilotOps) set(ctx context.Context, in *rpc.AutopilotSetRequest) (*rpc.AutopilotSetReply, error) {
	if err := s.authorizeOperator(ctx, in.Target, acl.Write); err != nil {
		return nil, err
	}
	set, err := s.Store.Autopilot().SetConfig(ctx, in.Config, in.CAS)
	if err != nil {
		return nil, err
	}
	return &rpc.AutopilotSetReply{Set: set}, nil
}

func (s autopilotOps) health(ctx context.Context, in *rpc.AutopilotRequest) (*rpc.AutopilotHealthReply, error) {
	if err := s.requireLeader(ctx, in.Target); err != nil {
		return nil, err
	}
	if err := s.authorizeOperator(ctx, in.Target, acl.Read); err != nil {
		return nil, err
	}
	return s.Store.Autopilot().Health()
}

func (s autopilotOps) state(ctx context.Context, in *rpc.AutopilotRequest) (*rpc.AutopilotStateReply, error) {
	if err := s.requireLeader(ctx, in.Target); err != nil {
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
	if opts.Consistency == rpc.Stale {
		return s.CheckDatacenter(opts.Target)
	}
	return s.requireLeader(ctx, opts.Target)
}

// requireLeader returns an error unless the request is for this datacenter and a quorum confirms
// that this server is the leader.
func (s *Server) requireLeader(ctx context.Context, t rpc.Target) error {
	if err := s.CheckDatacenter(t); err != nil {
		return err
	}
	return s.VerifyLeader(ctx)
}
