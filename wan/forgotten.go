package wan

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
)

// This file tells operators that a forgotten datacenter is running and shut out. The side that has forgotten it reports a problem, and
// a join from the other side fails. Neither applies to enrolled servers, whose ledger decides which sites return.

const (
	// joinProbeTimeout is how long a join waits for a probe of a remote server.
	joinProbeTimeout = time.Second
	// admissionTimeout is how long a join waits until a remote server that answers probes lists this server.
	admissionTimeout = 5 * time.Second
)

// forgottenServers tracks the servers of forgotten datacenters that gossip mentions. Only a probe shows that such a server runs,
// because messages about a dead server keep circulating for a while.
type forgottenServers struct {
	mentioned chan clusterServer

	mu     sync.Mutex
	probed map[string]forgottenServer // by name
}

type forgottenServer struct {
	clusterServer
	answers bool
}

func newForgottenServers() *forgottenServers {
	return &forgottenServers{mentioned: make(chan clusterServer, maxExcluded), probed: map[string]forgottenServer{}}
}

// noteForgotten has s probed. It does not block.
func (p *Pool) noteForgotten(s clusterServer) {
	if p.deps.Ledger != nil || gossip.IsPlaceholder(s.Addr.Addr()) { // Pool.Links reports a site with links
		return
	}
	f := p.forgotten
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.probed[s.Name]; !known && len(f.probed) < cap(f.mentioned) {
		f.probed[s.Name] = forgottenServer{clusterServer: s}
		f.mentioned <- s
	}
}

func (p *Pool) watchForgotten(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case s := <-p.forgotten.mentioned:
			wg.Go(func() { p.probeForgotten(ctx, s) })
		case <-ctx.Done():
			return
		}
	}
}

// probeForgotten probes s until it is silent, or its datacenter is readmitted.
func (p *Pool) probeForgotten(ctx context.Context, s clusterServer) {
	f := p.forgotten
	for ctx.Err() == nil && p.removed.has(s.Datacenter) && p.answers(ctx, s, duplicateProbeTimeout) {
		f.mu.Lock()
		f.probed[s.Name] = forgottenServer{clusterServer: s, answers: true}
		f.mu.Unlock()
		sleep.For(ctx, duplicateProbePause)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.probed, s.Name)
}

// answers reports whether s, which need not be a member, answers a probe in time.
func (p *Pool) answers(ctx context.Context, s clusterServer, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	_, err := p.PingAt(ctx, s.Name, s.Addr)
	return err == nil
}

// forgottenProblems returns one problem for each forgotten datacenter that has a running server.
func (p *Pool) forgottenProblems() (out []condition.FederationProblem) {
	f := p.forgotten
	f.mu.Lock()
	defer f.mu.Unlock()
	reported := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(f.probed)) {
		s := f.probed[name]
		if !s.answers || reported[s.Datacenter] || !p.removed.has(s.Datacenter) {
			continue
		}
		reported[s.Datacenter] = true
		out = append(out, condition.FederationProblem{
			Code: condition.ForgottenDatacenterRuns.Code, Value: s.Addr.String(), Datacenter: s.Datacenter,
			Text: fmt.Sprintf("it was forgotten, so its running server %s is refused", s.Name),
		}.Advising(`: stop its servers, or run "consul join -wan %s" on a server of %s`, shell.Args(s.Addr.String()), p.cfg.Identity.Datacenter))
	}
	return out
}

// checkAdmitted returns an error if remote servers answer probes, but none of them lists this server. A state exchange succeeds even
// then, because memberlist replies before it looks at the members that it has received.
func (p *Pool) checkAdmitted(ctx context.Context) error {
	own := p.cfg.Identity.Datacenter
	remote := slices.DeleteFunc(p.AgentPool.Members(), func(m gossip.AgentMember) bool {
		return m.Server == nil || m.Server.Datacenter == own || m.Status != gossip.StatusAlive
	})
	if p.deps.Ledger != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	var reached, admitted atomic.Bool
	var wg sync.WaitGroup
	for _, m := range remote {
		wg.Go(func() {
			if !p.answers(ctx, toClusterServer(m), joinProbeTimeout) {
				return
			}
			reached.Store(true)
			if p.Stays(ctx, m.Name) { // a server replies only to its members
				admitted.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	if admitted.Load() || !reached.Load() {
		return nil
	}
	return fault.Newf(fault.Conflict, `the other datacenters answer, but do not admit this server: if they have forgotten %s, `+
		`run "consul join -wan %s" on a server there; otherwise run "consul status" there`, own, shell.Args(p.Advertised().String()))
}
