package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

// Syncer synchronises the catalog with the services and checks of this node
// (anti-entropy).
type Syncer struct {
	cfg     Config
	deps    Deps
	state   *state
	changes chan struct{} // signals that the state has changed
	now     chan struct{} // requests an immediate comparison with the catalog
	soon    chan struct{} // requests one after repairDelay
	asked   chan struct{} // signals that a request is waiting for its change
	passes  passes
	// blocked is the set of ACL denials already logged. It is accessed only by the run goroutine.
	blocked map[string]bool
	watch   defaultsWatch
	// resendAt is when all checks must be sent again. It is nil until planResend schedules a resend.
	resendAt atomic.Pointer[time.Time]
	// nameTaken is set while another node has this agent's name. nameLogged is when the conflict was last logged; only the run
	// goroutine accesses it.
	nameTaken  atomic.Bool
	nameLogged time.Time
	sight      nodeSight // only the run goroutine accesses it

	comparisons comparisons
	failure     atomic.Pointer[syncFailure] // nil unless the last pass has failed
}

func newSyncer(cfg Config, deps Deps) *Syncer {
	s := &Syncer{
		cfg: cfg, deps: deps, changes: make(chan struct{}, 1), now: make(chan struct{}, 1),
		soon: make(chan struct{}, 1), asked: make(chan struct{}, 1), blocked: map[string]bool{},
	}
	s.passes.next = newPass()
	s.state = newState(cfg.node(cfg.NodeMeta), cfg.CheckUpdateInterval, deps.Rand, s.changed)
	s.state.log = deps.Logger
	s.state.tokens = deps.Tokens
	return s
}

// changed triggers a synchronisation without blocking.
func (s *Syncer) changed() {
	notify.Signal(s.changes)
}

// Now triggers a full comparison with the catalog, for example after a leader change.
func (s *Syncer) Now() {
	notify.Signal(s.now)
}

// run synchronises until ctx is done. It makes one call at a time, so that the servers apply
// changes in order.
func (s *Syncer) run(ctx context.Context) {
	defer s.watch.wg.Wait()
	defer s.passes.close()
	full := time.NewTimer(s.cfg.SyncInterval)
	defer full.Stop()
	failures, compare := 0, true // compare with the catalog before sending any change
	denials := 0                 // consecutive passes in which ACLs denied a change
	for {
		for _, c := range []chan struct{}{s.changes, s.asked} { // drain pending wake-ups: this pass covers them
			select {
			case <-c:
			default:
			}
		}
		compare = s.resendChecks() || compare
		p := s.passes.begin()
		progress, err := s.sync(ctx, compare, p)
		if ctx.Err() != nil {
			s.passes.end(true)
			return
		}
		taken := s.noteName(err)
		s.noteResult(err)
		// If only the catalog read has failed or was denied, the changes were still sent, so the pass has not failed.
		s.passes.end(err != nil && !errors.Is(err, fault.Denied) && !errors.Is(err, errUncompared))
		if errors.Is(err, errUncompared) {
			s.comparisons.failures++
			wait := s.backoff(s.comparisons.failures)
			s.warnRetry(wait, err)
			full.Reset(wait)
			if failures, compare = 0, s.awaitComparison(ctx, full.C); ctx.Err() != nil {
				return
			}
			continue
		}
		if err != nil {
			if progress {
				failures = 0 // the servers are responding
			}
			failures++
			wait := s.backoff(failures)
			if taken {
				compare, wait = true, min(wait, nameRetryMax)
			} else if !errors.Is(err, fault.Denied) { // ACL denials are already logged
				s.warnRetry(wait, err)
			}
			due, ok := s.recover(ctx, full.C, wait, failures)
			if !ok {
				return
			}
			compare = compare || due
			continue
		}
		failures = 0
		if s.sight == nodeWritten {
			s.sight = nodeReread
			s.Now()
		}
		switch {
		case p.denied():
			denials++
			// Retry soon: the servers may not know the node or the token yet.
			full.Reset(sleep.Doubled(denials, retryMin, s.longestAfterDenial(p)))
		case compare:
			denials = 0
			full.Reset(s.interval())
		}
		if due := s.resendAt.Load(); due != nil {
			full.Reset(time.Until(*due))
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

func (s *Syncer) warnRetry(wait time.Duration, err error) {
	s.deps.Logger.Warn("Could not synchronise services and checks with the servers; retrying. If it persists, run \"consul doctor\"",
		zap.Duration("retry_in", wait), zap.Error(err))
}

// recover backs off after a failure, returning early if a request is waiting for its change or a
// leader is elected. compare reports whether a comparison is due; ok is false if ctx is done.
func (s *Syncer) recover(ctx context.Context, full <-chan time.Time, wait time.Duration, failures int) (compare, ok bool) {
	if s.passes.anyWaiting() {
		wait = sleep.Doubled(failures, requestRetry, wait)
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

// backoff returns the delay after n consecutive failures, reduced by up to 50% jitter.
func (s *Syncer) backoff(n int) time.Duration {
	d := sleep.Doubled(n, retryMin, retryMax)
	return d/2 + time.Duration(s.deps.Rand(int64(d/2)))
}

// interval returns the time until the next comparison, including up to 25% jitter. As documented,
// it grows each time the cluster size doubles beyond 128 nodes.
func (s *Syncer) interval() time.Duration {
	d := s.cfg.SyncInterval
	if n := s.deps.ClusterSize(); n > 128 {
		d *= time.Duration(bits.Len(uint((n-1)/128)) + 1)
	}
	return d + time.Duration(s.deps.Rand(int64(d/4)+1))
}

// longestAfterDenial returns the longest pause after a pass in which ACLs denied a change. It is short if the servers could not
// check the token, because nothing tells the agent when the primary datacenter is back.
func (s *Syncer) longestAfterDenial(p *pass) time.Duration {
	for _, err := range p.outcome {
		if acl.DeniedByDownPolicy(err) {
			return max(retryMin, s.interval()/outageRetries)
		}
	}
	return s.interval()
}

// sync sends all pending changes to the servers, first comparing with the catalog if compare is
// set. It reports whether the servers accepted any change, and records rejections in p.
func (s *Syncer) sync(ctx context.Context, compare bool, p *pass) (progress bool, err error) {
	unmerged := s.mergeDefaults(ctx) // a failure here must not delay check results
	var uncompared error
	if compare {
		err := s.compare(ctx)
		s.logDenied(err, "Reading this node from the catalog", "node", s.cfg.NodeName)
		switch {
		case errors.Is(err, fault.Denied):
			uncompared = err // continue: changes may have their own tokens
		case errors.Is(err, errNameTaken):
			return false, err
		case err != nil:
			err = fmt.Errorf("could not read this node's services and checks from the catalog: %w", err)
			if !s.comparisons.allowWrites() {
				return false, err
			}
			uncompared = fmt.Errorf("%w, but the agent %w", errUncompared, err)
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
	return progress, cmp.Or(unmerged, uncompared)
}

func (s *Syncer) target(token string) rpc.Target {
	if token == "" {
		token = s.deps.Tokens.Agent()
	}
	return rpc.Target{Datacenter: s.cfg.Datacenter, Token: s.deps.Tokens.Renewed(token)}
}

// logDenied reports whether err is an ACL denial. Repeated denials of the same operation are logged
// only once.
func (s *Syncer) logDenied(err error, what, key, id string) bool {
	mark := what + "\x00" + id
	if !errors.Is(err, fault.Denied) {
		delete(s.blocked, mark)
		return false
	}
	if !s.blocked[mark] {
		if len(s.blocked) >= maxLoggedDenials {
			clear(s.blocked) // ongoing denials will be logged again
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
		case err != nil && j.quiet:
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
