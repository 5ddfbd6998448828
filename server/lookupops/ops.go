// Package lookupops finds out who asks for a name.
//
// The leader first collects the links between names from all datacenters, and then asks the agents. It stores nothing.
package lookupops

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/server/inquiryops"
)

const (
	// maxReports limits the reports on which a leader works at once.
	maxReports = 2
	// maxShown limits the services of an agent, and the references to a name.
	maxShown = 8
	// maxText limits the texts that another datacenter supplies.
	maxText = 300
)

// Ops implements the RPC handlers for lookups.
type Ops struct {
	*backend.Backend
	inquiries *inquiryops.Ops
	reports   chan struct{}
	asking    chan struct{} // the agents get one round at a time
}

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend, inquiries *inquiryops.Ops) *Ops {
	s := &Ops{Backend: b, inquiries: inquiries, reports: make(chan struct{}, maxReports), asking: make(chan struct{}, 1)}
	backend.Handle(b, rpc.LookupsReport, s.report)
	backend.Handle(b, rpc.LookupsSite, s.serveSite)
	backend.Handle(b, rpc.LookupsAsk, s.serveAsk)
	return s
}

func (s *Ops) authorize(ctx context.Context, t rpc.Target) (*authz.Filter, error) {
	if err := s.CheckDatacenter(t); err != nil {
		return nil, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	v, err := s.Filter(ctx, t)
	if err != nil {
		return nil, err
	}
	return v, v.Need(acl.Operator, "", acl.Write)
}

// authorizeRemote demands the right to read everything, because a key does not reveal its name.
func (s *Ops) authorizeRemote(ctx context.Context, t rpc.Target) (*authz.Filter, error) {
	v, err := s.authorize(ctx, t)
	if err == nil && !(v.Under(acl.Node, "", acl.Read) && v.Under(acl.Service, "", acl.Read)) {
		err = acl.ErrMissingPermission(
			"Permission denied: the token lacks permission 'node:read' or 'service:read' on some names, so it cannot read the lookups of another datacenter")
	}
	return v, err
}

// enter takes a place in a semaphore.
func (s *Ops) enter(ctx context.Context, places chan struct{}) (leave func(), err error) {
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "the leader of %s is busy asking its agents for lookups: try again", s.Config.Datacenter)
	}
}

// serveSite serves rpc.LookupsSite.
func (s *Ops) serveSite(ctx context.Context, in *rpc.LookupsSiteRequest) (*lookups.Site, error) {
	v, err := s.authorizeRemote(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	return s.namesFor(v).describe(in.Period, in.KnownZones), nil
}

// serveAsk serves rpc.LookupsAsk.
func (s *Ops) serveAsk(ctx context.Context, in *rpc.LookupsAskRequest) (*rpc.LookupsAskReply, error) {
	v, err := s.authorizeRemote(ctx, in.Target)
	if err = cmp.Or(err, in.Ignore.Validate()); err != nil {
		return nil, err
	}
	return s.askMembers(ctx, v, &in.Question, in.Ignore)
}

// askMembers asks this datacenter. One round reaches only some thousand agents, so it goes on while further members answer.
func (s *Ops) askMembers(ctx context.Context, v *authz.Filter, q *lookups.Question, ignore inquiry.Ignore) (*rpc.LookupsAskReply, error) {
	starting, cancel := context.WithTimeout(ctx, rpc.LookupsAskTime-rpc.DatacenterAnswerTime)
	defer cancel()
	leave, err := s.enter(starting, s.asking)
	if err != nil {
		return nil, err
	}
	defer leave()
	own, out := s.Config.Datacenter, &rpc.LookupsAskReply{Services: map[string][]string{}, Exact: true}
	heard, unmatched := map[string]bool{}, ignore
	var left []string
	for to := (rpc.Audience{}); ; {
		round := s.inquiries.Ask(ctx, "", rpc.Question{Lookups: q}, map[string]rpc.Audience{own: to})[own]
		out.Tally.Merge(round.Tally.Lookups)
		answered := round.Members - len(round.Gaps)
		out.Answered += answered
		for _, node := range round.Answered {
			if heard[node] = true; unmatched.Matches(node) && v.MayRead(acl.Node, node) {
				unmatched = unmatched.Without(node)
			}
		}
		if len(to.Nodes) == 0 {
			left, out.Enrolled = round.Left, round.Enrolled
		}
		maps.DeleteFunc(out.Gaps, func(node string, _ inquiry.Cause) bool { return heard[node] })
		out.Gaps.Merge(round.Gaps)
		to.Nodes = map[string]bool{}
		for node, cause := range round.Gaps {
			if cause == inquiry.Late {
				to.Nodes[node] = true
			}
		}
		if len(to.Nodes) == 0 || answered == 0 || starting.Err() != nil {
			break
		}
	}
	out.Matched = slices.DeleteFunc(slices.Clone(ignore), func(pattern string) bool { return slices.Contains(unmatched, pattern) })
	for _, node := range left {
		if !heard[node] && out.Gaps[node] == "" {
			out.Gaps.Add(node, inquiry.Left)
		}
	}
	for node := range out.Tally.Rows {
		names := slices.Compact(slices.Sorted(maps.Values(s.Store.State().ServiceNamesOn(node))))
		names = backend.Keep(names, v.QuotesService)
		out.Services[node] = lookups.Few(names, len(names), maxShown)
	}
	return out, nil
}
