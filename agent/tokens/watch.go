package tokens

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/internal/fault"
)

const (
	// checkEvery is how often the tokens are checked. Invalid tokens also show up
	// earlier: DNS reports its token, and denied updates are logged.
	checkEvery = 5 * time.Minute
	// checkSoon is the pause after no server answered. It is also the time before a new
	// token is reported as invalid, because a server may not have replicated it yet.
	checkSoon = 2 * time.Second
	// warnBefore is how long before the expiry of a token the warnings start. They repeat
	// every warnEvery.
	warnBefore = 7 * 24 * time.Hour
	warnEvery  = 24 * time.Hour
	// refusedEvery is how often a datacenter that refuses the DNS token is logged.
	refusedEvery = time.Hour
)

// consequence describes what fails without each token.
var consequence = map[Kind]string{
	Default:     "requests without a token are refused",
	Agent:       "this agent cannot update its node, checks and coordinates",
	Replication: "replication from the primary datacenter fails",
	DNS:         "DNS queries return SERVFAIL",
	FileService: "services in configuration files cannot be registered",
}

// Watcher warns when tokens of the agent are invalid or expire within days.
type Watcher struct {
	store *Store
	ask   acl.Ask
	log   *zap.Logger
	wake  chan struct{}

	mu   sync.Mutex
	seen map[use]*tokenStatus
}

// use is a secret and what it is used for.
type use struct {
	kind   Kind
	secret string
}

// tokenStatus is the result of the last checks of a token.
type tokenStatus struct {
	accessor string               // "" if the token has not been valid since the agent started
	doubted  time.Time            // when it was first refused
	invalid  bool                 // it is invalid, and that was logged
	warned   time.Time            // when its expiry was last logged
	refused  map[string]time.Time // by datacenter that refuses it: when that was last logged
}

// NewWatcher returns a Watcher for the tokens of a store.
func NewWatcher(store *Store, ask acl.Ask, log *zap.Logger) *Watcher {
	return &Watcher{store: store, ask: ask, log: log, wake: make(chan struct{}, 1), seen: map[use]*tokenStatus{}}
}

// Run checks the tokens until ctx ends: at the start, after each change, at the expiry of
// a token, and every few minutes.
func (w *Watcher) Run(ctx context.Context) {
	for {
		timer := time.NewTimer(w.check(ctx))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-w.wake:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// Check starts a check of the tokens. It does not wait.
func (w *Watcher) Check() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// check checks all tokens and returns the time until the next check.
func (w *Watcher) check(ctx context.Context) time.Duration {
	next := checkEvery/2 + rand.N(checkEvery/2) // spreads the load of many agents
	present := map[use]bool{}
	for _, kind := range []Kind{Default, Agent, Replication, DNS, FileService} {
		secret := w.store.Get(kind)
		if secret == "" || secret == acl.AnonymousSecret {
			continue
		}
		u := use{kind, secret}
		present[u] = true
		said, err := w.ask(ctx, secret)
		if ctx.Err() != nil {
			return next
		}
		next = min(next, w.update(u, said, err))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for u := range w.seen {
		if !present[u] {
			delete(w.seen, u)
		}
	}
	return next
}

// record returns the status of a token, and creates it if necessary. mu must be held.
func (w *Watcher) record(u use) *tokenStatus {
	s := w.seen[u]
	if s == nil {
		s = &tokenStatus{}
		w.seen[u] = s
	}
	return s
}

// update records the result of a check and returns the time until the next one.
func (w *Watcher) update(u use, said *acl.Resolved, err error) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.record(u)
	switch {
	case errors.Is(err, fault.Denied), errors.Is(err, fault.NotFound):
		if s.doubted.IsZero() {
			s.doubted = time.Now()
		}
		if left := checkSoon - time.Since(s.doubted); s.accessor == "" && left > 0 {
			return left
		}
		w.invalid(u, s, err)
		return checkEvery
	case err != nil: // no server answered
		return checkSoon
	}
	if s.invalid {
		w.log.Info("An ACL token of this agent is valid again", zap.String("token", string(u.kind)), zap.String("accessor", said.Accessor))
	}
	s.accessor, s.doubted, s.invalid = said.Accessor, time.Time{}, false
	if said.Ends == nil {
		return checkEvery
	}
	now := time.Now()
	left := said.Ends.Sub(now)
	if left > warnBefore {
		return min(checkEvery, left-warnBefore)
	}
	if now.Sub(s.warned) >= warnEvery {
		s.warned = now
		w.log.Warn("An ACL token of this agent expires soon, and then "+consequence[u.kind]+". Create another one and "+remedy(u.kind),
			zap.String("token", string(u.kind)), zap.String("accessor", said.Accessor), zap.Time("ends", *said.Ends))
	}
	return min(checkEvery, max(left, 0)+time.Millisecond)
}

// invalid logs once that a token is invalid. err is the error of the servers and may be
// nil. mu must be held.
func (w *Watcher) invalid(u use, s *tokenStatus, err error) {
	if s.invalid {
		return
	}
	s.invalid = true
	w.log.Warn("An ACL token of this agent is invalid: it was deleted, has expired or was never created. As a result, "+consequence[u.kind]+". Create another one and "+remedy(u.kind),
		zap.String("token", string(u.kind)), zap.String("accessor", s.name()), zap.Error(err))
}

func (s *tokenStatus) name() string {
	if s.accessor == "" {
		return "unknown: it has not been valid since this agent started"
	}
	return s.accessor
}

func remedy(kind Kind) string {
	return "set it with `consul acl set-agent-token " + string(kind) + " SECRET` or in acl.tokens." + string(kind)
}

// RefusedDNS records that a datacenter refuses the DNS token, and logs it. If it is this
// agent's own datacenter and the token has never been valid, the token is checked first.
// The result is the accessor ID of the token.
func (w *Watcher) RefusedDNS(datacenter string, own bool, err error) (accessor string) {
	kind := DNS
	if w.store.Get(DNS) == "" {
		kind = Default
	}
	u := use{kind, w.store.Get(kind)}
	if u.secret == "" {
		return acl.AnonymousID
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.record(u)
	now := time.Now()
	switch {
	case !own && now.Sub(s.refused[datacenter]) >= refusedEvery:
		if s.refused == nil {
			s.refused = map[string]time.Time{}
		}
		s.refused[datacenter] = now
		w.log.Warn("DNS queries for a datacenter return SERVFAIL, because it refuses this agent's DNS token; use a global token that is valid there",
			zap.String("datacenter", datacenter), zap.String("token", string(kind)), zap.String("accessor", s.name()), zap.Error(err))
	case !own:
	case s.accessor == "":
		w.Check()
	default:
		w.invalid(u, s, nil)
	}
	return s.name()
}
