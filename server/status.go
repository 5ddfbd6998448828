package server

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

func (s *Server) statusLeader(ctx context.Context, in *rpc.StatusRequest) (*rpc.LeaderReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	out := &rpc.LeaderReply{Leader: s.Store.LeaderAddr(), ID: s.Store.LeaderID()}
	if in.Awaited && out.ID == "" {
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	if in.Remote {
		if s.Store.RaftStatus().Hung {
			out.Isolated = s.Config.Node
		}
		out.Survivors = s.Store.AwaitedSurvivors(ctx)
		for _, name := range s.federated() {
			m := s.deps.Mirror(name)
			state := remoteStatus(name, m, nil, 0).State
			out.Remote = append(out.Remote, rpc.RemoteState{Datacenter: name, State: state, Connected: m.Connected})
		}
	}
	return out, nil
}

func (s *Server) statusPeers(_ context.Context, in *rpc.StatusRequest) (*rpc.PeersReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	peers, err := s.Store.Peers()
	if err != nil {
		return nil, err
	}
	return &rpc.PeersReply{Peers: peers}, nil
}
