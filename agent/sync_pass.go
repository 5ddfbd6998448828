package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// passes lets requests wait for the synchronisation pass that sends their change. Each pass links to the next, so that a waiting
// request sees every pass.
type passes struct {
	mu      sync.Mutex
	current *pass // running pass, or nil
	next    *pass
	waiting int // number of waiting requests
	// unanswered is set when a request times out waiting for the servers, and cleared by a successful pass. While it is set,
	// requests skip the wait.
	unanswered bool
	// dnsBehind is set when a change did not appear in this agent's DNS in time.
	dnsBehind bool
}

// pass is one round of synchronisation. Its results are set before done is closed.
type pass struct {
	done    chan struct{}
	then    *pass            // next pass; nil after the synchronisation has stopped
	version uint64           // version of the state that was sent
	failed  bool             // some changes were not sent; the next pass retries them
	index   uint64           // raft index that includes the changes; 0 if nothing was sent
	outcome map[string]error // results by job key; nil means success
}

func newPass() *pass { return &pass{done: make(chan struct{}), outcome: make(map[string]error)} }

// denied reports whether ACLs denied a change.
func (p *pass) denied() bool {
	for _, err := range p.outcome {
		if errors.Is(err, fault.Denied) {
			return true
		}
	}
	return false
}

// begin starts the next pass.
func (s *passes) begin() *pass {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.next = s.next, newPass()
	s.current.then = s.next
	return s.current
}

// end finishes the running pass and wakes the requests waiting for it.
func (s *passes) end(failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.current
	s.current = nil
	p.failed = failed
	s.unanswered = s.unanswered && failed
	close(p.done)
}

// close wakes all requests when the synchronisation stops.
func (s *passes) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unanswered = true
	close(s.next.done)
}

// first returns the first pass that may send a change made after this call, or nil if
// requests should not wait.
func (s *passes) first() *pass {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.unanswered:
		return nil
	case s.current != nil:
		return s.current
	}
	return s.next
}

// wait adds n to the number of waiting requests.
func (s *passes) wait(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting += n
}

func (s *passes) anyWaiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting > 0
}

// giveUp stops later requests from waiting. It reports whether waiting was still enabled.
func (s *passes) giveUp() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	waited := !s.unanswered
	s.unanswered = true
	return waited
}

// waitSynced waits until the servers have accepted a change and this agent's DNS reflects it. The caller obtains p from
// passes.first before making the change, and the state's version afterwards. The caller must not hold any lock.
//
// If the servers reject a service or check listed in keys, waitSynced returns a RefusedError. On a timeout it logs a warning and
// returns nil, because the change is synchronised later.
func (s *Syncer) waitSynced(ctx context.Context, p *pass, version uint64, keys ...string) error {
	outcome := s.waitOutcome(ctx, p, version, keys...)
	for _, key := range keys {
		if err := outcome[key]; err != nil {
			return &RefusedError{err}
		}
	}
	return nil
}

// waitOutcome is like waitSynced, but returns the servers' result for each key.
func (s *Syncer) waitOutcome(ctx context.Context, p *pass, version uint64, keys ...string) map[string]error {
	if p == nil {
		return nil
	}
	s.passes.wait(1)
	defer s.passes.wait(-1)
	var wg sync.WaitGroup
	defer wg.Wait()
	bounded, cancel := context.WithTimeout(ctx, syncWait)
	defer cancel()
	select { // cut short the backoff after a failure
	case s.asked <- struct{}{}:
	default:
	}
	look := time.NewTimer(reachableDelay)
	defer look.Stop()
	var index uint64
	outcome := make(map[string]error)
	for {
		select {
		case <-p.done:
		case <-look.C:
			wg.Go(func() { s.checkReachable(bounded, cancel) })
			continue
		case <-bounded.Done():
			if ctx.Err() == nil && s.passes.giveUp() { // a client's disconnect does not count as a timeout
				s.deps.Logger.Warn(
					"The servers did not accept a registration in time. " +
						"It is kept at this agent and synchronised when they answer; until then requests do not wait for them")
			}
			return nil
		}
		index = max(index, p.index)
		for _, key := range keys {
			if err, sent := p.outcome[key]; sent {
				outcome[key] = err
			}
		}
		if p.then == nil {
			return nil
		}
		if !p.failed && p.version >= version {
			break
		}
		p = p.then
	}
	if !slices.ContainsFunc(keys, func(key string) bool { return outcome[key] != nil }) {
		s.waitDNS(bounded, index)
	}
	return outcome
}

// checkReachable calls giveUp if no server can be reached.
func (s *Syncer) checkReachable(ctx context.Context, giveUp func()) {
	look, cancel := context.WithTimeout(ctx, unreachableWait-reachableDelay)
	defer cancel()
	if !s.deps.Reachable(look) {
		<-look.Done() // the servers may come back within this time
		giveUp()
	}
}

// waitDNS waits until this agent's DNS answers reflect all changes up to index.
func (s *Syncer) waitDNS(ctx context.Context, index uint64) {
	if index == 0 {
		return
	}
	s.passes.mu.Lock()
	blind := s.passes.dnsBehind
	s.passes.mu.Unlock()
	if blind {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, shortDNSWait)
		defer cancel()
	}
	err := s.deps.Shown(ctx, index)
	s.passes.mu.Lock()
	defer s.passes.mu.Unlock()
	s.passes.dnsBehind = err != nil
	if err != nil && !blind {
		s.deps.Logger.Warn("DNS at this agent does not show the latest registrations yet; it will when its server has caught up",
			zap.Uint64("index", index), zap.Error(err))
	}
}

// RefusedError is returned when the servers refuse a change. The agent keeps the previous
// registration.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }

func (e *RefusedError) Unwrap() error { return e.Err }

// nodeKey is the key of the node's own result in pass.outcome.
const nodeKey = "node"

// serviceKey and checkKey return the keys of the results in pass.outcome.
func serviceKey(id string) string { return "service " + id }
func checkKey(id string) string   { return "check " + id }

// keysOf returns the pass.outcome keys for the given service and checks.
func keysOf(serviceID string, checkIDs ...string) []string {
	var keys []string
	if serviceID != "" {
		keys = append(keys, serviceKey(serviceID))
	}
	for _, id := range checkIDs {
		keys = append(keys, checkKey(id))
	}
	return keys
}

// keys returns the keys of the service and checks in a job.
func (j *job) keys() []string {
	switch {
	case j.dropService != "":
		return keysOf(j.dropService)
	case j.dropCheck != "":
		return keysOf("", j.dropCheck)
	}
	ids := make([]string, len(j.checks))
	for i, c := range j.checks {
		ids[i] = c.CheckID
	}
	if j.service == nil {
		return keysOf("", ids...)
	}
	return keysOf(j.service.ID, ids...)
}
