package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/lan/events"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"github.com/hashicorp/go-uuid"
)

// eventFire sends an event to the LAN pool. It needs no leader.
func (s *Server) eventFire(ctx context.Context, in *rpc.EventFireRequest) (*rpc.EventFireReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Event, in.Event.Name, acl.Write); err != nil {
		return nil, err
	}
	e := in.Event
	if _, err := e.Filter(); err != nil {
		return nil, err
	}
	id, err := uuid.GenerateUUID()
	if err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	e.ID, e.Version = id, kv.EventVersion
	name, payload, err := events.Encode(&e)
	if err != nil {
		return nil, err
	}
	if err := s.deps.Pools.Fire(name, payload); err != nil {
		return nil, err
	}
	return &rpc.EventFireReply{Event: e}, nil
}
