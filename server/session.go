package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/go-uuid"
)

// Leases tracks the TTLs of sessions on the leader.
type Leases interface {
	// Renew restarts a session's TTL. It returns false if the session is already being destroyed.
	Renew(s *kv.Session) bool
}

func (s *Server) sessionCreate(ctx context.Context, in *rpc.SessionCreateRequest) (*rpc.SessionCreateReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	session := in.Session
	if err := s.AuthorizeWrite(ctx, in.Target, acl.Session, authz.CanonicalNode(s.Store.State(), session.Node)); err != nil {
		return nil, err
	}
	if err := session.Validate(s.Config.SessionTTLMin); err != nil {
		return nil, err
	}
	id, err := uuid.GenerateUUID()
	if err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	session.ID = id
	ctx, cancel := s.withWriteTimeout(ctx)
	defer cancel()
	return &rpc.SessionCreateReply{ID: id}, s.Store.CreateSession(ctx, &session)
}

func (s *Server) sessionDestroy(ctx context.Context, in *rpc.SessionRequest) (*rpc.Empty, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if in.ID == "" {
		return nil, backend.Required("ID")
	}
	v, err := s.ChangeAuthorizer(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	old, err := backend.LookUp(ctx, s.Backend, func() *kv.Session {
		_, session := s.Store.State().Sessions().Get(nil, in.ID)
		return session
	})
	if err != nil || old == nil { // no ACL check is possible for a missing session, so skip the raft write
		return new(rpc.Empty), err
	}
	if err := v.Need(acl.Session, authz.CanonicalNode(s.Store.State(), old.Node), acl.Write); err != nil {
		return nil, err
	}
	ctx, cancel := s.withWriteTimeout(ctx)
	defer cancel()
	return new(rpc.Empty), s.Store.DestroySessions(ctx, in.ID)
}

// sessionRenew restarts a session's TTL. It first makes sure that this server leads, because a newer
// leader may have destroyed the session.
func (s *Server) sessionRenew(ctx context.Context, in *rpc.SessionRequest) (*rpc.SessionsReply, error) {
	if err := s.requireLease(ctx, in.Target); err != nil {
		return nil, err
	}
	sessions := s.Store.State().Sessions()
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	_, session := sessions.Get(nil, in.ID)
	if session != nil {
		if err := v.Need(acl.Session, session.Node, acl.Write); err != nil {
			return nil, err
		}
	}
	out := new(rpc.SessionsReply)
	if session == nil || !s.deps.Leases.Renew(session) {
		return out, nil
	}
	// Reread the session, which may have been destroyed during the renewal.
	if _, session = sessions.Get(nil, in.ID); session != nil {
		out.Sessions = []*kv.Session{session}
	}
	return out, nil
}

func (s *Server) sessionGet(ctx context.Context, in *rpc.SessionGetRequest) (*rpc.SessionsReply, error) {
	out := new(rpc.SessionsReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, session := s.Store.State().Sessions().Get(ws, in.ID)
		out.Sessions = nil
		if session != nil {
			out.Sessions = authz.Readable(v, []*kv.Session{session}, v.Session)
		}
		return index, nil
	})
	return out, err
}

func (s *Server) sessionList(ctx context.Context, in *rpc.SessionListRequest) (*rpc.SessionsReply, error) {
	out := new(rpc.SessionsReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		if in.Node == "" {
			index, out.Sessions = s.Store.State().Sessions().List(ws)
		} else {
			index, out.Sessions = s.Store.State().Sessions().OfNode(ws, in.Node)
		}
		out.Sessions = authz.Readable(v, out.Sessions, v.Session)
		return index, nil
	})
	return out, err
}
