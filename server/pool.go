package server

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

// Pools provides access to this agent's gossip pools.
type Pools interface {
	// Keyring performs a keyring operation on all members of the requested pools.
	Keyring(ctx context.Context, in *rpc.KeyringRequest) []rpc.KeyringPool
	// ForceLeave changes a failed member's status to left. It returns fault.NotFound for an
	// unknown member.
	ForceLeave(ctx context.Context, in *rpc.ForceLeaveRequest) error
	// ForceLeaveWarnings returns a warning if ForceLeave would change nothing.
	ForceLeaveWarnings(ctx context.Context, in *rpc.ForceLeaveRequest) warning.List
	// FlushDNS removes a name and its subdomains from the DNS cache of each member of the LAN pool.
	FlushDNS(ctx context.Context, name string) (*rpc.FlushDNSReply, error)
	// Coordinates returns the network coordinates of the servers, by datacenter.
	Coordinates() []rpc.CoordinateDatacenter
	// Fire sends an event to all members of the LAN pool.
	Fire(name string, payload []byte) error
}

// DatacenterPool tracks the datacenters that this server can reach.
type DatacenterPool interface {
	// Roster returns the list of datacenters.
	Roster() roster.List
	// ForgetDatacenter removes a datacenter permanently.
	ForgetDatacenter(datacenter string) error
}

func (s *Server) forgetDatacenter(ctx context.Context, in *rpc.ForgetDatacenterRequest) (*rpc.Empty, error) {
	if in.Name == "" {
		return nil, backend.Required("datacenter")
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.forgetAtPrimary(ctx, in, s.deps.Datacenters.ForgetDatacenter(in.Name))
}

func (s *Server) poolKeyring(ctx context.Context, in *rpc.KeyringRequest) (*rpc.KeyringReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	want := acl.Write
	if in.Op == rpc.KeyringList {
		want = acl.Read
	}
	if err := s.Authorize(ctx, in.Target, acl.Keyring, "", want); err != nil {
		return nil, err
	}
	if s.Enrolment.Enrolled() {
		return s.Enrolment.Keyring(ctx, in)
	}
	return &rpc.KeyringReply{Pools: s.deps.Pools.Keyring(ctx, in)}, nil
}

func (s *Server) poolForceLeave(ctx context.Context, in *rpc.ForceLeaveRequest) (*rpc.ForceLeaveReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	if err := s.Store.Forks().Dismiss(ctx, in.Node); err != nil {
		return nil, err
	}
	out := new(rpc.ForceLeaveReply)
	if !s.Store.Forks().HasRival(in.Node) { // a rival is dismissed even if it runs
		out.Warnings = s.deps.Pools.ForceLeaveWarnings(ctx, in)
	}
	return out, s.deps.Pools.ForceLeave(ctx, in)
}

func (s *Server) poolFlushDNS(ctx context.Context, in *rpc.FlushDNSRequest) (*rpc.FlushDNSReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	name, err := dnszone.ParseName(in.Name)
	if err != nil {
		return nil, err
	}
	return s.deps.Pools.FlushDNS(ctx, name)
}

func (s *Server) operatorUsage(ctx context.Context, in *rpc.UsageRequest) (*rpc.UsageReply, error) {
	out := new(rpc.UsageReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		index, counts := s.Store.State().Counts(ws)
		out.Usage = map[string]rpc.Usage{s.Config.Datacenter: rpc.UsageOf(counts)}
		return index, nil
	})
	return out, err
}
