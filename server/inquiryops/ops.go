// Package inquiryops asks all agents a question.
//
// A leader asks the leader of each datacenter, which asks its servers, and each server asks its client agents. The answers are combined
// on the way back. No server answers for another agent, and nothing is stored. rpc.Question defines what can be asked.
package inquiryops

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"go.uber.org/zap"
)

// maxRemote limits the inquiries of other datacenters that a leader serves at once.
const maxRemote = 8

// errorLogPause is the least time between two log lines about the errors of one datacenter.
const errorLogPause = time.Minute

type Deps struct {
	Members    func(wan bool) []catalog.Member
	Answer     func(context.Context, rpc.Question) rpc.Answer // this server's own
	AskClients func(ctx context.Context, q rpc.Question, to rpc.Audience, got func(node string, a rpc.Answer)) error
	Federated  func() []string // the remote datacenters, without followed clusters of Consul
	Departed   func() []string // the datacenters whose servers have all left, even if a restart has emptied the WAN pool
	Enrolment  Enrolment
}

// Enrolment is implemented by enrolops.Ops.
type Enrolment interface {
	Revoked() (nodes, datacenters map[string]bool)
	RolesOf(inquiry.Gaps) map[string]inquiry.Enrolled
}

// Ops asks the agents, and implements the RPC handlers for that.
type Ops struct {
	*backend.Backend
	deps     Deps
	remote   chan struct{}
	errorLog logx.Throttles[string]
}

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend, deps Deps) *Ops {
	s := &Ops{Backend: b, deps: deps, remote: make(chan struct{}, maxRemote)}
	backend.Handle(b, rpc.InquireDatacenter, s.serveRemote)
	backend.Handle(b, rpc.InquireServer, s.askConnected)
	return s
}

// Outcome is the reply of a datacenter, or the Cause for which there is none.
type Outcome struct {
	*rpc.InquiryReply
	Cause inquiry.Cause
}

// Known returns the datacenters that have agents, this one included. complete is false if there may be further ones.
func (s *Ops) Known(ctx context.Context) (datacenters []string, complete bool) {
	list := s.Roster(ctx)
	return append([]string{s.Config.Datacenter}, s.Unrevoked(slices.Concat(s.deps.Federated(), list.Missing))...), !list.Partial
}

// Unrevoked returns the datacenters without those that an operator has revoked.
func (s *Ops) Unrevoked(datacenters []string) []string {
	_, revoked := s.deps.Enrolment.Revoked()
	return slices.DeleteFunc(slices.Clone(datacenters), func(dc string) bool { return revoked[dc] })
}

// Departed returns the datacenters that are not among the known ones, and whose servers have left lately. Their client agents go on
// answering.
func (s *Ops) Departed(known []string) []string {
	datacenters := s.deps.Departed()
	for _, m := range s.deps.Members(true) { // the pool is ahead of the saved records
		if dc := m.Tags["dc"]; gossip.Status(m.Status) == gossip.StatusLeft && dc != "" {
			datacenters = append(datacenters, dc)
		}
	}
	slices.Sort(datacenters)
	return s.Unrevoked(slices.DeleteFunc(slices.Compact(datacenters), func(dc string) bool { return slices.Contains(known, dc) }))
}

// Ask puts a question to an audience in each of some datacenters. The caller is the leader, and has checked its user's rights. Remote
// datacenters check the token.
func (s *Ops) Ask(ctx context.Context, token string, q rpc.Question, audiences map[string]rpc.Audience) map[string]*Outcome {
	ctx, cancel := rpc.WithTimeout(ctx, rpc.DatacenterAnswerTime)
	defer cancel()
	outcomes := map[string]*Outcome{}
	var wg sync.WaitGroup
	for dc, to := range audiences {
		o := new(Outcome)
		outcomes[dc] = o
		wg.Go(func() {
			target := rpc.Target{Datacenter: dc, Token: token}
			*o = s.askDatacenter(ctx, &rpc.InquiryRequest{Target: target, Question: q, Audience: to, Exact: true})
		})
	}
	wg.Wait()
	return outcomes
}

func (s *Ops) askDatacenter(ctx context.Context, in *rpc.InquiryRequest) Outcome {
	if in.Datacenter == s.Config.Datacenter {
		return Outcome{InquiryReply: s.askMembers(ctx, in)}
	}
	out, cause := CallRemote(ctx, s, in.Datacenter, rpc.InquireDatacenter, in)
	if cause == "" && !out.Exact { // an agent that has vanished there would count as confirmed
		return Outcome{Cause: inquiry.OldDatacenter}
	}
	if empty := in.Question.NewTally(); cause == "" && !empty.Merge(out.Tally) {
		return Outcome{Cause: inquiry.Silent}
	}
	return Outcome{out, cause}
}

// CallRemote calls another datacenter for an inquiry. It returns either the reply, or why there is none.
func CallRemote[Req, Resp any](ctx context.Context, s *Ops, dc string, m rpc.Method[Req, Resp], in *Req) (*Resp, inquiry.Cause) {
	if s.InBranch() {
		return nil, inquiry.FromBranch
	}
	out, err := rpc.Call(ctx, s.Remote, m, in)
	if err == nil {
		return out, ""
	}
	cause := causeOf(err)
	if cause == inquiry.Erred && s.errorLog.Allow(dc, errorLogPause) {
		s.Log.Warn("could not ask the agents of a datacenter; see the log of its leader", zap.String("datacenter", dc), zap.Error(err))
	}
	return nil, cause
}

// causeOf explains the error of a call.
func causeOf(err error) inquiry.Cause {
	switch fault.Of(err) {
	case fault.NotFound:
		return inquiry.OldDatacenter
	case fault.Denied:
		return inquiry.Refuses
	case fault.RateLimited, fault.Overloaded:
		return inquiry.RateLimited
	case fault.NoLeader, fault.NotLeader, fault.NoRoute, fault.Unavailable, fault.Unknown:
		return inquiry.Silent
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return inquiry.Silent
	}
	return inquiry.Erred
}

// serveRemote serves rpc.InquireDatacenter.
func (s *Ops) serveRemote(ctx context.Context, in *rpc.InquiryRequest) (*rpc.InquiryReply, error) {
	if err := s.admit(in); err != nil {
		return nil, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	if !v.Under(acl.Node, "", acl.Read) {
		return nil, acl.ErrMissingPermission("Permission denied: the token lacks permission 'node:read' on all nodes, so it cannot ask the agents")
	}
	if in.Question.Lookups != nil {
		return nil, acl.ErrMissingPermission("Permission denied: lookups need further rights, and are read with %s", rpc.LookupsAsk.Name)
	}
	if s.OfLocalMachine(in.Token) {
		return nil, acl.ErrMissingPermission("Permission denied: only a leader asks the agents, and it does not use a machine's local token")
	}
	select {
	case s.remote <- struct{}{}:
		defer func() { <-s.remote }()
		return s.askMembers(ctx, in), nil
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "the leader of %s is busy asking its agents: try again", s.Config.Datacenter)
	}
}

func (s *Ops) admit(in *rpc.InquiryRequest) error {
	if !in.Question.IsValid() {
		return fault.Newf(fault.Invalid, "a question for the agents is too large: check that the caller runs a supported release")
	}
	return s.CheckDatacenter(in.Target)
}
