package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/serf/serf"
	"go.uber.org/zap"

	"consul.internal/gossip/cloudjoin"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/reach"
)

const (
	// quickRetry is the interval between the first attempts, even if retry_interval is longer, so
	// that agents started together find each other quickly in any start order.
	quickRetry = time.Second
	// quickPhase is how long quickRetry applies. The interval then doubles up to retry_interval.
	quickPhase = 30 * time.Second
	// eagerRetry and eagerPerMember limit the interval with Search.Eager. All members together then make at most 30 attempts a second.
	eagerRetry, eagerPerMember = 2 * time.Second, time.Second / 30
	// eagerPhase is how long Search.Eager applies to an agent that has not joined yet, and so does not know the pool's size. It covers
	// the start of a whole site, whose servers may boot minutes after its other machines.
	eagerPhase = 5 * time.Minute
	// attemptTimeout bounds one attempt, so that a slow address does not hold up retries of the
	// other addresses.
	attemptTimeout = 15 * time.Second
	// warnPause is the minimum interval between warnings about failed attempts.
	warnPause = 10 * time.Second
)

// Retry holds retry_join, retry_interval and retry_max, or their _wan equivalents.
type Retry struct {
	RetryJoin     []string      // addresses, host names or go-sockaddr templates, with an optional port; or cloud providers
	RetryInterval time.Duration // time between attempts, after a few quick ones at the start
	RetryMax      int           // number of intervals after which the Joiner gives up; 0 means never
}

// DefaultRetry returns Consul's defaults, with no addresses to join.
func DefaultRetry() Retry { return Retry{RetryInterval: 30 * time.Second} }

// Check returns all errors in r. The suffix, "" or "_wan", is appended to the configuration keys in the messages.
func (r Retry) Check(suffix string) error {
	var errs []error
	if r.RetryInterval <= 0 {
		errs = append(errs, fault.Newf(fault.Invalid, "retry_interval%s must be positive", suffix))
	}
	if r.RetryMax < 0 {
		errs = append(errs, fault.Newf(fault.Invalid, "retry_max%s must not be negative", suffix))
	}
	for _, item := range r.RetryJoin {
		errs = append(errs, CheckTarget(item))
	}
	return errors.Join(errs...)
}

// Search configures a Joiner.
type Search struct {
	Kind string // "LAN" or "WAN", for the log
	Self string // this member's name
	Retry
	// Incomplete reports whether to keep joining RetryJoin even though other members are alive, for
	// example because they are all in the local datacenter. Optional.
	Incomplete func() bool
	// Strangers returns a test for the agents that must not be joined although RetryJoin leads to them, or nil if all may. Optional.
	Strangers func() func(MemberList) bool
	// Thorough makes the Joiner exchange state with a few more members after the first successful join; Pool.ExchangeWithOthers
	// explains why.
	Thorough bool
	// Eager keeps the interval short for an agent that has lost its pool. A single server that has left knows no members when it returns,
	// so its client agents serve stale names until their next join attempt.
	Eager bool
}

// Joiner retries joining a pool until it succeeds, and starts over if no other member is alive.
type Joiner struct {
	Search
	pool   *Pool
	log    *zap.Logger
	find   Resolver
	gaveUp chan error
	hosts  []string // the entries of RetryJoin that are not cloud providers
	cloud  providers

	started time.Time
	began   time.Time // start of this series of attempts; zero while other members are alive
	pause   time.Duration
	found   bool
	joined  bool // an attempt has exchanged state with another member
	missing bool // some of RetryJoin could not be joined
	warning logx.Throttle

	answered atomic.Bool                  // set once the initial join has finished; read by Searching
	targets  atomic.Pointer[[]joinTarget] // what RetryJoin resolved to in the last attempt
}

// NewJoiner returns a Joiner that does nothing until Run or Join is called.
func NewJoiner(pool *Pool, find Resolver, s Search, log *zap.Logger) *Joiner {
	j := &Joiner{Search: s, pool: pool, log: log, find: find, gaveUp: make(chan error, 1)}
	j.cloud.ask, j.cloud.done = cloudjoin.Addrs, make(chan struct{}, 1)
	j.cloud.log = log
	pool.joins.Gap = s.RetryInterval
	for _, item := range s.RetryJoin {
		if cloudjoin.Is(item) {
			j.cloud.items = append(j.cloud.items, item)
		} else {
			j.hosts = append(j.hosts, item)
		}
	}
	return j
}

// GaveUp returns a channel that receives an error once the join attempts are exhausted.
func (j *Joiner) GaveUp() <-chan error { return j.gaveUp }

// Searching reports whether the initial join is still in progress. It ends when another member is alive and Incomplete is false, or
// when every address in RetryJoin has answered. Without RetryJoin, Searching is always false.
func (j *Joiner) Searching() bool { return len(j.RetryJoin) > 0 && !j.answered.Load() }

// Join exchanges state with the agents named by items, which use the syntax of Search.RetryJoin. It
// returns how many answered, and an error only if none did.
func (j *Joiner) Join(ctx context.Context, items []string) (int, error) {
	addrs, err := j.find.all(ctx, items)
	if len(addrs) == 0 {
		return 0, err
	}
	targets := make([]string, len(addrs))
	for i, a := range addrs {
		targets[i] = a.String()
	}
	n, jerr := j.pool.Join(ctx, targets, true)
	if n > 0 {
		return n, nil
	}
	return 0, errors.Join(err, jerr)
}

// Run keeps trying to join the pool until ctx is done or the attempts are exhausted.
func (j *Joiner) Run(ctx context.Context) {
	j.started = time.Now()
	defer j.cloud.wg.Wait()
	if len(j.RetryJoin) > 0 {
		var shown []string
		for _, item := range j.RetryJoin {
			shown = append(shown, cloudjoin.Describe(item))
		}
		j.log.Info("Joining cluster...", zap.String("cluster", j.Kind), zap.Strings("retry_join", shown))
	}
	for {
		err := j.attempt(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil && j.exhausted() {
			j.gaveUp <- fault.Newf(fault.Unavailable,
				"no agent of retry_join could be joined for %v (retry_max %d times retry_interval %v): %w",
				time.Since(j.began).Round(time.Second), j.RetryMax, j.RetryInterval, err)
			return
		}
		if !j.rest(ctx, j.next()) {
			return
		}
	}
}

// checkInterval is how often the Joiner checks whether all other members are gone, in case serf
// dropped the events.
const checkInterval = 10 * time.Second

// rest waits up to d for the next attempt, returning early if all other members fail. It returns
// false if ctx is done.
func (j *Joiner) rest(ctx context.Context, d time.Duration) bool {
	until := time.Now().Add(d)
	for {
		left := time.Until(until)
		if left <= 0 {
			return true
		}
		if j.began.IsZero() && len(j.RetryJoin) > 0 && left < d {
			if j.pool.alone() || j.incomplete() {
				return true
			}
		}
		select {
		case <-time.After(min(left, checkInterval)):
		case <-j.pool.changed:
		case <-j.cloud.done:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// attempt joins every address that is not known. It returns an error if this agent is still alone although it is configured to
// join others.
func (j *Joiner) attempt(ctx context.Context) error {
	discovered, undiscovered := j.discover(ctx)
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	known, alone := j.known(), j.pool.alone() || j.incomplete()
	if alone && j.began.IsZero() {
		j.began, j.pause = time.Now(), quickRetry
	}
	addrs, err := j.resolve(ctx, discovered, undiscovered)
	own, unresolved := len(addrs) > 0, err != nil
	var remembered []Remembered
	if alone {
		needless := func(r Remembered) bool { return known[r.At] || slices.Contains(addrs, r.At) }
		remembered = slices.DeleteFunc(slices.Clone(j.pool.Previous()), needless)
	}
	rejoin := j.pool.rejoin(ctx, remembered)
	var targets []string
	seen := map[netip.AddrPort]bool{}
	for _, a := range addrs {
		if !known[a] && !seen[a] {
			seen[a] = true
			targets = append(targets, a.String())
		}
	}
	n := 0
	if len(targets) > 0 {
		n, err = j.joinUnlessStrangers(ctx, targets)
	} else if own || len(j.RetryJoin) == 0 {
		err = nil // RetryJoin lists only this agent
	}
	j.missing = unresolved || n < len(targets)
	rejoined, m := rejoin(n > 0)
	for _, at := range rejoined {
		seen[at] = true
	}
	if n += m; n > 0 {
		j.joined, err = true, nil
	}
	alone = j.pool.alone() || j.incomplete()
	if !alone || !j.missing {
		j.answered.Store(true)
	}
	switch {
	case !alone:
		if n > 0 && !j.found {
			j.log.Info("Join cluster completed. Synced with initial agents", zap.String("cluster", j.Kind), zap.Int("num_agents", n))
			if j.Thorough {
				j.pool.ExchangeWithOthers(seen)
			}
		}
		j.began, j.found = time.Time{}, true
		return nil
	case err == nil || len(j.RetryJoin) == 0:
		return nil
	}
	if j.warning.Allow(warnPause) {
		j.log.Warn("Join cluster failed, will retry", zap.String("cluster", j.Kind),
			zap.Duration("retry_interval", j.RetryInterval), zap.Error(err))
	}
	return err
}

// resolve returns the addresses of RetryJoin, given what the cloud providers have reported. It records the names that fail.
func (j *Joiner) resolve(ctx context.Context, discovered []string, undiscovered error) ([]netip.AddrPort, error) {
	began, items := time.Now(), slices.Concat(j.hosts, discovered)
	targets, errs := j.find.each(ctx, items)
	if undiscovered != nil && len(discovered) == 0 {
		const provider = "the cloud provider's list"
		targets, items, errs = append(targets, joinTarget{item: provider}), append(items, provider), append(errs, undiscovered)
		undiscovered = nil
	}
	for i, err := range errs {
		if err != nil {
			detail := err.Error()
			if lookup, ok := errors.AsType[*net.DNSError](err); ok { // the rest repeats the name, and has a port that changes
				detail = "the DNS lookup fails: " + lookup.Err[strings.LastIndex(lookup.Err, ":")+1:]
			}
			j.pool.joins.Record(items[i], began, reach.Result{Outcome: reach.Unresolved, Detail: detail})
		}
	}
	j.targets.Store(&targets)
	return addressesOf(targets), errors.Join(undiscovered, errors.Join(errs...))
}

// discover returns the hosts reported by the cloud providers.
func (j *Joiner) discover(ctx context.Context) ([]string, error) {
	maxAge := providerRest
	if !j.began.IsZero() || time.Since(j.started) < 2*quickPhase { // machines may still be starting
		maxAge = providerPause
	}
	return j.cloud.hosts(ctx, maxAge)
}

// known returns the addresses that need not be joined: that of this agent and, after its first join, those of all live members.
// Before that join, the members may come from gossip that was meant for a former process at this address. They would then keep
// that process's node ID and tags until their next periodic exchange.
func (j *Joiner) known() map[netip.AddrPort]bool {
	at := map[netip.AddrPort]bool{j.pool.Advertised(): true}
	if !j.joined {
		return at
	}
	for _, m := range j.pool.serfMembers() {
		if m.Status == serf.StatusAlive && m.Name != j.Self {
			at[netip.AddrPortFrom(toAddr(m.Addr), m.Port)] = true
		}
	}
	return at
}

func (j *Joiner) incomplete() bool {
	return j.Incomplete != nil && len(j.RetryJoin) > 0 && j.Incomplete()
}

// next returns the time until the next attempt.
func (j *Joiner) next() time.Duration {
	switch {
	case j.began.IsZero() && j.missing && time.Since(j.started) < quickPhase:
		// Retry soon: an agent listed in RetryJoin may be starting late. If it has no retry_join of its own, it stays in a separate
		// pool until the next attempt.
		return min(quickRetry, j.RetryInterval)
	case j.began.IsZero():
		return j.RetryInterval // more agents in RetryJoin may start later
	}
	if time.Since(j.began) >= quickPhase {
		j.pause *= 2
	}
	j.pause = min(j.pause, max(j.RetryInterval, quickRetry))
	if j.Eager && (j.found || time.Since(j.began) < eagerPhase) {
		j.pause = min(j.pause, max(eagerRetry, time.Duration(j.pool.Size())*eagerPerMember))
	}
	return min(j.pause, j.RetryInterval)
}

func (j *Joiner) exhausted() bool {
	return j.RetryMax > 0 && !j.found && !j.began.IsZero() && time.Since(j.began) >= time.Duration(j.RetryMax)*j.RetryInterval
}
