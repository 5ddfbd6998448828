package tokens

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/internal/notify"
	"consul.internal/internal/shell"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
)

const (
	// checkEvery is the maximum interval between token checks. An invalid token is often noticed
	// sooner, because the DNS server reports a rejected token and denied updates are logged.
	checkEvery = 5 * time.Minute
	// checkSoon is the retry delay when no server responds. It is also the grace period before a
	// new token is reported as invalid, because a server may not have replicated it yet.
	checkSoon = 2 * time.Second
	// warnBefore is how far ahead of a token's expiry warnings begin. They repeat every warnEvery.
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

// Watcher logs a warning when one of the agent's tokens is invalid or will expire within a week.
type Watcher struct {
	store *Store
	ask   acl.Ask
	log   *zap.Logger
	wake  chan struct{}

	mu   sync.Mutex
	seen map[use]*tokenStatus
}

// use pairs a token's secret with the purpose it serves.
type use struct {
	kind   Kind
	secret string
}

// tokenStatus records the outcome of recent checks of a token.
type tokenStatus struct {
	accessor  string    // "" if the token has not been valid since the agent started
	doubted   time.Time // when the token was first rejected
	invalid   bool      // the token has been logged as invalid
	expiryLog logx.Throttle
	refused   map[string]time.Time // when each datacenter's rejection of the token was last logged
}

// NewWatcher returns a Watcher that checks the tokens in store by calling ask.
func NewWatcher(store *Store, ask acl.Ask, log *zap.Logger) *Watcher {
	return &Watcher{store: store, ask: ask, log: log, wake: make(chan struct{}, 1), seen: map[use]*tokenStatus{}}
}

// Run checks the tokens at startup, after each change, when one expires, and every few minutes. It
// returns when ctx is done.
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

// Check triggers a check of all tokens without waiting for it.
func (w *Watcher) Check() {
	notify.Signal(w.wake)
}

// check checks all tokens and returns the time until the next check.
func (w *Watcher) check(ctx context.Context) time.Duration {
	next := sleep.Jitter(checkEvery) // jitter spreads the load from many agents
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
func (w *Watcher) update(u use, said *acl.Resolution, err error) time.Duration {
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
	if said.Accessor != trust.RetiringAccessor(u.secret) && s.expiryLog.Allow(warnEvery) { // an enrolled machine fetches its next secret
		w.log.Warn("An ACL token of this agent expires soon, and then "+consequence[u.kind]+". Create another one and "+remedy(u.kind),
			zap.String("token", string(u.kind)), zap.String("accessor", said.Accessor), zap.Time("ends", *said.Ends))
	}
	return min(checkEvery, max(left, 0)+time.Millisecond)
}

// invalid logs, only once, that a token is invalid. err is the servers' error and may be nil.
// mu must be held.
func (w *Watcher) invalid(u use, s *tokenStatus, err error) {
	if s.invalid {
		return
	}
	s.invalid = true
	w.log.Warn("An ACL token of this agent is invalid: it was deleted, has expired or was never created. As a result, "+
		consequence[u.kind]+". Create another one and "+remedy(u.kind),
		zap.String("token", string(u.kind)), zap.String("accessor", s.name()), zap.Error(err))
}

func (s *tokenStatus) name() string {
	if s.accessor == "" {
		return "unknown: it has not been valid since this agent started"
	}
	return s.accessor
}

func remedy(kind Kind) string {
	return "set it with `consul acl set-agent-token " + shell.Args(string(kind)) + " SECRET` or in acl.tokens." + string(kind)
}

// RefusedDNS logs that a datacenter rejected the DNS token, and returns the token's accessor ID. own is true for the local
// datacenter. If the local datacenter rejects a token that has never been valid, the token is rechecked before anything is logged.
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
		w.log.Warn("DNS queries for a datacenter return SERVFAIL, because it refuses this agent's DNS token; "+
			"use a global token that is valid there",
			zap.String("datacenter", datacenter), zap.String("token", string(kind)), zap.String("accessor", s.name()), zap.Error(err))
	case !own:
	case s.accessor == "":
		w.Check()
	default:
		w.invalid(u, s, nil)
	}
	return s.name()
}

// OnRefusedDNS returns the callback to run when a datacenter rejects the DNS token. own is the name of the local datacenter. The
// callback logs the rejection and adds the token's accessor ID to the error that DNS clients get.
func (w *Watcher) OnRefusedDNS(own string) func(datacenter string, err error) error {
	return func(datacenter string, err error) error {
		return fmt.Errorf("%w (datacenter %s, accessor ID %s)", err, datacenter, w.RefusedDNS(datacenter, datacenter == own, err))
	}
}
