package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// Syncer synchronises the catalog with the services and checks of this node
// (anti-entropy).
type Syncer struct {
	cfg     Config
	deps    Deps
	state   *state
	changes chan struct{} // the state has changed
	now     chan struct{} // compare with the catalog now
	asked   chan struct{} // a request waits for its change
	passes  passes
	// singleUntil is the end of the time in which changes are sent one by one. Only run
	// uses it.
	singleUntil time.Time
	// blocked has the changes that ACLs deny, each logged once. Only run uses it.
	blocked map[string]bool
	watch   defaultsWatch
}

func newSyncer(cfg Config, deps Deps) *Syncer {
	s := &Syncer{cfg: cfg, deps: deps, changes: make(chan struct{}, 1), now: make(chan struct{}, 1), asked: make(chan struct{}, 1), blocked: map[string]bool{}}
	s.passes.next = newPass()
	s.state = newState(cfg.node(cfg.NodeMeta), cfg.CheckUpdateInterval, deps.Rand, s.changed)
	s.state.tokens = deps.Tokens
	return s
}

// changed starts a synchronisation.
func (s *Syncer) changed() {
	select {
	case s.changes <- struct{}{}:
	default:
	}
}

// Now starts a comparison with the catalog, for example when there is a new leader.
func (s *Syncer) Now() {
	select {
	case s.now <- struct{}{}:
	default:
	}
}

// run synchronises until ctx ends. It sends one call at a time, so that the servers apply
// changes in order.
func (s *Syncer) run(ctx context.Context) {
	defer s.watch.wg.Wait()
	defer s.passes.close()
	full := time.NewTimer(s.cfg.SyncInterval)
	defer full.Stop()
	failures, compare := 0, true // the first comparison comes before any change
	denials := 0                 // comparisons in a row after which ACLs denied a change
	for {
		for _, c := range []chan struct{}{s.changes, s.asked} { // this pass includes all changes so far
			select {
			case <-c:
			default:
			}
		}
		p := s.passes.begin()
		progress, err := s.sync(ctx, compare, p)
		if ctx.Err() != nil {
			s.passes.end(true)
			return
		}
		// A denied comparison does not prevent changes from being sent.
		s.passes.end(err != nil && !errors.Is(err, fault.Denied))
		if err != nil {
			if progress {
				failures = 0 // the servers answer
			}
			failures++
			wait := s.backoff(failures)
			if !errors.Is(err, fault.Denied) { // already logged
				s.deps.Logger.Warn("Could not synchronise services and checks with the servers; retrying. If it persists, run \"consul doctor\"", zap.Duration("retry_in", wait), zap.Error(err))
			}
			due, ok := s.recover(ctx, full.C, wait, failures)
			if !ok {
				return
			}
			compare = compare || due
			continue
		}
		failures = 0
		switch {
		case p.denied():
			denials++
			// The node or the token may be new to the servers.
			full.Reset(min(retryMin<<min(denials-1, 16), s.interval()))
		case compare:
			denials = 0
			full.Reset(s.interval())
		}
		select {
		case <-ctx.Done():
			return
		case <-full.C:
			compare = true
		case <-s.now:
			compare = true
		case <-s.changes:
			compare = false
		case <-s.asked:
			compare = false
		}
	}
}

// recover waits after a failure. It ends early if a request waits for its change or a
// leader returns. compare is true if a comparison is due, and ok is false if ctx has
// ended.
func (s *Syncer) recover(ctx context.Context, full <-chan time.Time, wait time.Duration, failures int) (compare, ok bool) {
	if s.passes.anyWaiting() {
		wait = min(wait, requestRetry<<min(failures-1, 10))
	}
	retry := time.NewTimer(wait)
	defer retry.Stop()
	look := time.NewTicker(leaderPoll)
	defer look.Stop()
	for led := s.deps.HasLeader(); ; {
		select {
		case <-ctx.Done():
			return false, false
		case <-full:
			return true, true
		case <-s.now:
			return true, true
		case <-retry.C:
			return false, true
		case <-s.asked:
			return false, true
		case <-look.C:
			was := led
			if led = s.deps.HasLeader(); led && !was {
				return false, true
			}
		}
	}
}

// backoff returns the pause after n failures in a row. Half of it is random.
func (s *Syncer) backoff(n int) time.Duration {
	d := retryMax
	if n <= 6 { // 250 ms doubled six times reaches the maximum
		d = min(retryMin<<(n-1), retryMax)
	}
	return d/2 + time.Duration(s.deps.Rand(int64(d/2)))
}

// interval returns the time until the next comparison. As documented, it grows with each
// doubling of the cluster above 128 nodes. Up to a quarter is added at random.
func (s *Syncer) interval() time.Duration {
	d := s.cfg.SyncInterval
	if n := s.deps.ClusterSize(); n > 128 {
		d *= time.Duration(bits.Len(uint((n-1)/128)) + 1)
	}
	return d + time.Duration(s.deps.Rand(int64(d/4)+1))
}

// sync sends all changes to the servers, after a comparison with the catalog if compare
// is set. It reports whether the servers accepted any change, and records in p what they
// refused.
func (s *Syncer) sync(ctx context.Context, compare bool, p *pass) (progress bool, err error) {
	unmerged := s.mergeDefaults(ctx) // a failure must not hold back the results of checks
	var denied error
	if compare {
		err := s.compare(ctx)
		s.logDenied(err, "Reading this node from the catalog", "node", s.cfg.NodeName)
		switch {
		case errors.Is(err, fault.Denied):
			denied = err // continue: changes may have their own tokens
		case err != nil:
			return false, fmt.Errorf("could not read this node's services and checks from the catalog: %w", err)
		}
	}
	var jobs []*job
	jobs, p.version = s.state.jobs()
	for _, jobs := range batches(jobs) {
		some, err := s.write(ctx, jobs, p)
		progress = progress || some
		if err != nil {
			return progress, err
		}
	}
	return progress, cmp.Or(unmerged, denied)
}

func (s *Syncer) compare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// Read from the leader: older data would repeat or revert recent changes.
	req := &rpc.NodeRequest{Node: s.cfg.NodeName, ReadOptions: rpc.ReadOptions{Target: s.target("")}}
	node, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogNode, req)
	if err != nil {
		return err
	}
	checks, err := rpc.Call(ctx, s.deps.Caller, rpc.HealthNode, req)
	if err != nil {
		return err
	}
	if n := node.Node; n != nil && n.ID != "" && !strings.EqualFold(n.ID, s.cfg.NodeID) {
		// Another node has this name. Its services must not be deregistered. The
		// servers decide about the name when this node registers.
		s.state.compare(nil, nil, nil)
		return nil
	}
	s.state.compare(node.Node, node.Services, checks.Checks)
	return nil
}

func (s *Syncer) target(token string) rpc.Target {
	if token == "" {
		token = s.deps.Tokens.Agent()
	}
	return rpc.Target{Datacenter: s.cfg.Datacenter, Token: token}
}

// logDenied reports whether err is a denial by ACLs. It logs each denial once until it
// ends.
func (s *Syncer) logDenied(err error, what, key, id string) bool {
	mark := what + "\x00" + id
	if !errors.Is(err, fault.Denied) {
		delete(s.blocked, mark)
		return false
	}
	if !s.blocked[mark] {
		if len(s.blocked) >= maxLoggedDenials {
			clear(s.blocked) // persisting denials are logged again
		}
		s.blocked[mark] = true
		s.deps.Logger.Warn(what+" blocked by ACLs", zap.String(key, id), zap.Error(err))
	}
	return true
}

// log logs the result of a job.
func (s *Syncer) log(err error, j *job) {
	say := func(done, what, key, id string) {
		switch {
		case s.logDenied(err, what, key, id):
		case err == nil:
			s.deps.Logger.Info(done, zap.String(key, id))
		default:
			s.deps.Logger.Warn(what+" was refused", zap.String(key, id), zap.Error(err))
		}
	}
	switch {
	case j.dropService != "":
		say("Deregistered service", "Service deregistration", "service", j.dropService)
		return
	case j.dropCheck != "":
		say("Deregistered check", "Check deregistration", "check", j.dropCheck)
		return
	case !j.skipNodeInfo:
		say("Synced node info", "Node info update", "node", s.cfg.NodeName)
		return
	}
	if j.service != nil {
		say("Synced service", "Service registration", "service", j.service.ID)
	}
	for _, c := range j.checks {
		say("Synced check", "Check registration", "check", c.CheckID)
	}
}
