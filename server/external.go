package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/server/checkscheduler"
)

func handleExternal(s *Server) {
	s.checkers = &checkscheduler.Scheduler{Store: s.Store, Log: s.Log}
	backend.Handle(s.Backend, rpc.ExternalTake, s.externalTake)
	backend.Handle(s.Backend, rpc.ExternalReport, s.externalReport)
	backend.Handle(s.Backend, rpc.ExternalStatus, s.externalStatus)
}

// RunCheckers is the leader task that assigns external checks to checkers.
func (s *Server) RunCheckers(ctx context.Context) { s.checkers.Run(ctx) }

// externalSchedule returns the leader's schedule of external checks, and the token's ACL filter. It fails if the token lacks the
// given permission, or if this server is not the leader.
func (s *Server) externalSchedule(ctx context.Context, t rpc.Target, what acl.Resource, name string,
	want acl.Access) (*checkscheduler.Schedule, *authz.Filter, error) {
	if err := s.CheckDatacenter(t); err != nil {
		return nil, nil, err
	}
	v, err := s.ChangeAuthorizer(ctx, t)
	if err == nil {
		err = v.Need(what, name, want)
	}
	schedule := s.checkers.Schedule()
	if err == nil && schedule == nil {
		err = s.notLeader()
	}
	return schedule, v.Filter, err
}

// externalChecker is like externalSchedule, for calls from a checker. It requires node:write, and also returns the checker's node
// name as the catalog spells it.
func (s *Server) externalChecker(ctx context.Context, t rpc.Target,
	node string) (*checkscheduler.Schedule, *authz.Filter, string, error) {
	node = authz.CanonicalNode(s.Store.State(), node)
	schedule, v, err := s.externalSchedule(ctx, t, acl.Node, node, acl.Write)
	if _, isAgent := s.Store.State().Inventory(nil).Check(node, catalog.SerfHealth); err == nil && !isAgent {
		err = fault.Newf(fault.Conflict, "the catalog has no agent %.100q yet, so it cannot be a checker: see \"consul members\"", node)
	}
	return schedule, v, node, err
}

func (s *Server) externalTake(ctx context.Context, in *rpc.ExternalTakeRequest) (*rpc.ExternalTakeReply, error) {
	schedule, v, name, err := s.externalChecker(ctx, in.Target, in.Node)
	if err != nil {
		return nil, err
	}
	return schedule.Take(ctx, name, in.Room, func(node, service string) bool {
		// The checker's token must be allowed to read and to register the check.
		if service == "" {
			return v.Allowed(acl.Node, node, acl.Write)
		}
		return v.MayRead(acl.Node, node) && v.Allowed(acl.Service, service, acl.Write)
	})
}

func (s *Server) externalReport(ctx context.Context, in *rpc.ExternalReportRequest) (*rpc.Empty, error) {
	schedule, _, name, err := s.externalChecker(ctx, in.Target, in.Node)
	if err != nil {
		return nil, err
	}
	if len(in.Results) > rpc.MaxExternalJobs {
		return nil, fault.Newf(fault.Invalid, "the request has %d results; the maximum is %d", len(in.Results), rpc.MaxExternalJobs)
	}
	schedule.Report(name, in.Results)
	return new(rpc.Empty), nil
}

func (s *Server) externalStatus(ctx context.Context, in *rpc.ExternalStatusRequest) (*rpc.ExternalStatusReply, error) {
	schedule, v, err := s.externalSchedule(ctx, in.Target, acl.Operator, "", acl.Read)
	if err != nil {
		return nil, err
	}
	return schedule.Status(func(node, service string) bool { return v.Check(&catalog.Check{Node: node, ServiceName: service}) }), nil
}

// publishExternal sets the gauges of external checks, which only the leader reports.
func (s *Server) publishExternal(r *metrics.Registry) {
	all, notRun, running := r.Gauge(metrics.ExternalChecks), r.Gauge(metrics.ExternalNotRun), r.Gauge(metrics.ExternalCheckers)
	schedule := s.checkers.Schedule()
	if schedule == nil {
		all.Unset()
		notRun.Unset()
		running.Unset()
		return
	}
	status := schedule.Status(func(_, _ string) bool { return false })
	all.Set(float64(status.Checks))
	notRun.Set(float64(status.NotRun))
	running.Set(float64(len(status.Checkers)))
}
