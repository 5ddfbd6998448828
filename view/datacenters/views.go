package datacenters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/model/lookups"
	"consul.internal/model/query"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
)

// Config controls how Views mirrors remote datacenters.
type Config struct {
	Datacenter string
	// Eager creates a mirror as soon as a datacenter is known. Servers set it so that agents'
	// queries do not wait for a WAN connection to be established.
	Eager bool
	// Mirror returns the configuration for a remote datacenter's mirror.
	Mirror func(datacenter string) view.MirrorConfig
	// Prefetch lists services to stay subscribed to, as NAME for all remote datacenters or as
	// NAME.service.DATACENTER. Using PREFIX* in place of NAME matches all names with that prefix.
	Prefetch []string
}

// Own answers lookups for the local datacenter. It is implemented by view.Local and view.Mirror.
type Own interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	Document(ctx context.Context, datacenter string, s view.Subject) (*changefeed.Document, view.State, error)
	Node(ctx context.Context, datacenter, name string) (*view.Node, view.State, error)
	Address(ctx context.Context, datacenter string, a netip.Addr) (*view.Address, view.State, error)
	State(ctx context.Context, datacenter string) (view.State, error)
	Below(ctx context.Context, datacenter, name string) bool
	ServiceNames() (view.Names, error)
	Presence(name string) lookups.Presence
	Queries(ctx context.Context) (*query.List, view.State)
	Zones(ctx context.Context) *dnszone.List
	Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error)
}

type Deps struct {
	Own    Own
	Source view.Source
	Budget *view.Budget
	Full   *view.FullBudget // for full copies of the remote datacenters; nil on a client agent, and if full_copy.memory_mb is 0
	Saved  view.Storage     // nil without data_dir, and on a server with -dev
	// Decide says whether a datacenter exists. It may block on a server until ctx is done.
	Decide func(ctx context.Context, datacenter string) (roster.Verdict, error)
	// Services is a blocking query for a datacenter's service names; it waits for the list to change
	// past the given index. It serves the prefix patterns in Config.Prefetch.
	Services func(ctx context.Context, datacenter, token string, after uint64) (names []string, index uint64, err error)
	Logger   *zap.Logger
	Clock    boottime.Clock // measures data ages in all mirrors; nil means the system clock
	// Refused is called when a server rejects a mirror's token; see view.MirrorDeps.Refused.
	Refused func(datacenter string, err error) error
	// Members returns the number of agents that subscribe to the same servers, which scales the mirrors' backoff. It is nil on a
	// server.
	Members func() int
	// Verdicts remembers across restarts which datacenters are lost. It is nil if Saved is nil.
	Verdicts Verdicts
	// Removed is called when a server reports that a datacenter was removed, before the datacenter's cached names are deleted. It
	// is nil on a server.
	Removed func(datacenter string)
}

// Verdicts stores whether each remote datacenter is lost, meaning that failover skips it. Its methods do not block.
type Verdicts interface {
	Get(datacenter string) steer.Verdict
	Put(datacenter string, v steer.Verdict)
}

// Views answers lookups for all datacenters.
type Views struct {
	cfg      Config
	deps     Deps
	prefetch []pattern
	maxStale atomic.Int64  // in nanoseconds; 0 means no limit
	copied   chan struct{} // signals that the copy of a service has changed; capacity 1

	mirrors atomic.Pointer[map[string]*remoteView] // keyed by datacenter; copied on write

	mu        sync.Mutex // held to replace mirrors; guards the fields below
	listed    map[string]bool
	removed   map[string]time.Time              // datacenters that were listed and are no longer, with the time of their removal
	listeners []func(dc string, s view.Subject) // called whenever any mirror changes
	life      context.Context
	end       context.CancelFunc
	wg        sync.WaitGroup
}

// remoteView pairs a remote datacenter's mirror with the relay that serves it to other agents.
type remoteView struct {
	mirror *view.Mirror
	relay  *view.Relay
	end    context.CancelFunc // stops prefetching
}

// New returns a Views that initially has no mirrors of remote datacenters.
func New(cfg Config, deps Deps) (*Views, error) {
	if cfg.Datacenter == "" || cfg.Mirror == nil || deps.Own == nil || deps.Source == nil ||
		deps.Budget == nil || deps.Decide == nil || deps.Logger == nil {
		return nil, fault.Newf(fault.Invalid, "bug: views of other datacenters need a datacenter, limits, a source, a budget and a logger")
	}
	w := &Views{cfg: cfg, deps: deps, listed: map[string]bool{}, removed: map[string]time.Time{}, copied: make(chan struct{}, 1)}
	for _, text := range cfg.Prefetch {
		p, err := parsePattern(text)
		if err != nil {
			return nil, err
		}
		w.prefetch = append(w.prefetch, p)
	}
	w.mirrors.Store(&map[string]*remoteView{})
	w.life, w.end = context.WithCancel(context.Background())
	return w, nil
}

// Restore creates mirrors for the given datacenters, so that their saved names can be served
// before the list of datacenters is known.
func (w *Views) Restore(datacenters []string) {
	for _, dc := range datacenters {
		if !w.own(dc) {
			w.warn(dc, w.add(dc))
		}
	}
}

// Close closes all mirrors.
func (w *Views) Close() error {
	w.mu.Lock()
	all := *w.mirrors.Load()
	w.end()
	w.mu.Unlock()
	var errs []error
	for _, r := range all {
		errs = append(errs, r.mirror.Close())
	}
	w.wg.Wait()
	return errors.Join(errs...)
}

// SetMaxStale limits the age of stale answers for remote datacenters; 0 means no limit.
func (w *Views) SetMaxStale(d time.Duration) { w.maxStale.Store(int64(d)) }

// SetToken changes the ACL token for all subscriptions, including prefetched names.
// Config.Mirror must already return the new token when SetSecret is called.
func (w *Views) SetToken(t view.Token) {
	w.mu.Lock() // a new mirror has the old or the new token, never a mix
	defer w.mu.Unlock()
	if w.life.Err() != nil {
		return
	}
	next := maps.Clone(*w.mirrors.Load())
	for dc, r := range next {
		if !r.mirror.SetToken(t) {
			continue
		}
		r.end()
		life, end := context.WithCancel(w.life)
		next[dc] = &remoteView{r.mirror, r.relay, end}
		w.prefetchNames(life, dc, r.mirror)
	}
	w.mirrors.Store(&next)
}

// SetDatacenters updates the list of known datacenters. For each datacenter that is no longer
// listed, it closes the mirror and deletes the cached names.
func (w *Views) SetDatacenters(names []string) {
	now := map[string]bool{}
	for _, dc := range names {
		if w.own(dc) {
			continue
		}
		now[dc] = true
		if w.cfg.Eager || len(w.prefetch) > 0 {
			w.warn(dc, w.add(dc))
		}
	}
	w.mu.Lock()
	var gone []string
	for dc := range w.listed {
		if !now[dc] {
			gone = append(gone, dc)
			w.removed[dc] = time.Now()
		}
	}
	w.listed = now
	maps.DeleteFunc(w.removed, func(dc string, at time.Time) bool { return now[dc] || time.Since(at) > removalMemory })
	w.mu.Unlock()
	for _, dc := range gone {
		w.drop(dc)
	}
}

// removalMemory is how long a server tells subscribers that a datacenter was removed. Agents that were offline for longer learn of
// the removal from the list of datacenters.
const removalMemory = 24 * time.Hour

// drop closes a datacenter's mirror, deletes its cached names, and forgets whether it was lost.
func (w *Views) drop(dc string) {
	w.mu.Lock()
	next := maps.Clone(*w.mirrors.Load())
	r := next[dc]
	delete(next, dc)
	w.mirrors.Store(&next)
	w.mu.Unlock()
	if r == nil {
		return
	}
	r.end()
	r.mirror.Forget()
	_ = r.mirror.Close() // never fails
	if w.deps.Verdicts != nil {
		w.deps.Verdicts.Put(dc, steer.Verdict{})
	}
}

// dropRemoved drops a datacenter that a server has reported as removed. It works in the background, because the caller is the
// mirror that must be closed.
func (w *Views) dropRemoved(dc string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.life.Err() != nil || w.deps.Removed == nil {
		return
	}
	delete(w.listed, dc)
	w.wg.Go(func() {
		w.deps.Removed(dc)
		w.drop(dc)
	})
}

// relay returns the Relay for the remote datacenter dc. The error is view.ErrRemoved if dc was removed, and fault.NotFound if dc is
// unknown.
func (w *Views) relay(ctx context.Context, dc string) (*view.Relay, error) {
	w.mu.Lock()
	_, removed := w.removed[dc]
	w.mu.Unlock()
	if removed {
		return nil, fault.Newf(view.ErrRemoved, "datacenter %q has left the federation or was forgotten", dc)
	}
	r, err := w.remote(ctx, dc)
	if err != nil {
		return nil, err
	}
	return r.relay, nil
}

func (w *Views) warn(dc string, err error) {
	if err != nil && w.life.Err() == nil {
		w.deps.Logger.Error("could not subscribe to the services and nodes of a datacenter; the next query for them tries again",
			zap.String("datacenter", dc), zap.Error(err))
	}
}

// Token returns the ACL token with which remote names are read.
func (w *Views) Token() string { return w.cfg.Mirror(w.cfg.Datacenter).Secret }

// Mirrored returns the names of the datacenters that have a mirror, sorted.
func (w *Views) Mirrored() []string { return slices.Sorted(maps.Keys(*w.mirrors.Load())) }

// Stats returns the statistics of a datacenter's mirror, and false if there is none.
func (w *Views) Stats(dc string) (view.MirrorStats, bool) {
	r := (*w.mirrors.Load())[dc]
	if r == nil {
		return view.MirrorStats{}, false
	}
	return r.mirror.Stats(), true
}

func (w *Views) own(dc string) bool {
	return dc == "" || dc == w.cfg.Datacenter || catalog.EqualFold(dc, w.cfg.Datacenter)
}

// add creates a mirror for dc if there is none yet.
func (w *Views) add(dc string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if (*w.mirrors.Load())[dc] != nil {
		return nil
	}
	if w.life.Err() != nil {
		return fault.Newf(fault.Unavailable, "this agent is shutting down and answers no more queries for remote datacenters")
	}
	deps := view.MirrorDeps{
		Source: w.deps.Source, Budget: w.deps.Budget, Saved: w.deps.Saved, Logger: w.deps.Logger, Refused: w.deps.Refused,
		Full: w.deps.Full, Members: w.deps.Members, Removed: w.dropRemoved, Clock: w.deps.Clock,
	}
	deps.Own, _ = w.deps.Own.(*view.Mirror) // nil on a server
	if v := w.deps.Verdicts; v != nil {
		deps.Verdict, deps.Judged = v.Get(dc), v.Put
	}
	m, err := view.NewMirror(w.cfg.Mirror(dc), deps)
	if err != nil {
		return err
	}
	if err := m.Open(w.life); err != nil {
		return err
	}
	m.OnFullChange(w.noteCopy)
	for _, changed := range w.listeners {
		m.OnChange(func(_ string, s view.Subject) { changed(dc, s) })
	}
	life, end := context.WithCancel(w.life)
	next := maps.Clone(*w.mirrors.Load())
	next[dc] = &remoteView{m, view.NewRelay(m, view.DefaultFeedConfig()), end}
	w.mirrors.Store(&next)
	w.prefetchNames(life, dc, m)
	return nil
}

// remote returns the view of a remote datacenter, and creates it if necessary.
func (w *Views) remote(ctx context.Context, dc string) (*remoteView, error) {
	if r := (*w.mirrors.Load())[dc]; r != nil {
		return r, nil
	}
	verdict, err := w.deps.Decide(ctx, dc)
	switch {
	case err != nil && view.IsNoWait(ctx):
		return nil, view.ErrWouldWait
	case err != nil:
		return nil, fault.With(fault.Unavailable, err)
	case verdict == roster.Unknown:
		return nil, view.ErrJoining
	case verdict == roster.Missing:
		return nil, fmt.Errorf("datacenter %s: %w", dc, errMissing)
	case verdict == roster.Absent:
		return nil, fault.Newf(fault.NotFound, "no datacenter %q is known here: \"consul catalog datacenters\" lists the known ones", dc)
	}
	if err := w.add(dc); err != nil {
		return nil, err
	}
	r := (*w.mirrors.Load())[dc]
	if r == nil {
		return nil, fault.Newf(fault.NotFound, "datacenter %q no longer exists: \"consul catalog datacenters\" lists the known ones", dc)
	}
	return r, nil
}

var errMissing = fault.Newf(fault.Unavailable, `the site is enrolled, but none of its servers is in the WAN pool: see "consul status"`)

// withoutMirror returns the state of a datacenter for which remote has failed. A missing site is lost, like one whose servers are down.
func withoutMirror(err error) view.State {
	missing := errors.Is(err, errMissing)
	return view.State{Stale: missing, Lost: missing}
}

// checkAge returns an error for an answer that is older than SetMaxStale permits.
func (w *Views) checkAge(st view.State) error {
	if limit := time.Duration(w.maxStale.Load()); limit > 0 && st.Stale && st.Age > limit {
		return fault.Newf(fault.Unavailable,
			"the last known DNS answer is %v old, more than max_stale (%v): check the connection to the servers",
			st.Age.Round(time.Second), limit)
	}
	return nil
}

// Service looks up a service by name. An empty dc means the local datacenter.
func (w *Views) Service(ctx context.Context, dc, name string) (s *view.Service, st view.State, err error) {
	if w.own(dc) {
		s, st, err = w.deps.Own.Service(ctx, "", name)
	} else {
		s, st, err = lookup(ctx, w, dc, func(m *view.Mirror) (*view.Service, view.State, error) { return m.Service(ctx, "", name) })
	}
	return s, followedState(st, s != nil && catalog.AnyStale(s.Instances)), err
}

// ServiceNames lists the services of the local datacenter.
func (w *Views) ServiceNames() (view.Names, error) { return w.deps.Own.ServiceNames() }

// Endpoints looks up the mesh endpoints of a service. An empty dc means the local datacenter.
func (w *Views) Endpoints(ctx context.Context, dc, service string) (s *view.Service, st view.State, err error) {
	if w.own(dc) {
		s, st, err = w.deps.Own.Endpoints(ctx, "", service)
	} else {
		s, st, err = lookup(ctx, w, dc, func(m *view.Mirror) (*view.Service, view.State, error) { return m.Endpoints(ctx, "", service) })
	}
	return s, followedState(st, s != nil && catalog.AnyStale(s.Instances)), err
}

// Document looks up a document. An empty dc means the local datacenter.
func (w *Views) Document(ctx context.Context, dc string, s view.Subject) (*changefeed.Document, view.State, error) {
	if w.own(dc) {
		return w.deps.Own.Document(ctx, "", s)
	}
	return lookup(ctx, w, dc, func(m *view.Mirror) (*changefeed.Document, view.State, error) { return m.Document(ctx, "", s) })
}

// Node looks up a node by name. An empty dc means the local datacenter.
func (w *Views) Node(ctx context.Context, dc, name string) (n *view.Node, st view.State, err error) {
	if w.own(dc) {
		n, st, err = w.deps.Own.Node(ctx, "", name)
	} else {
		n, st, err = lookup(ctx, w, dc, func(m *view.Mirror) (*view.Node, view.State, error) { return m.Node(ctx, "", name) })
	}
	return n, followedState(st, n != nil && n.Node.Stale()), err
}

// Address returns the nodes and instances that use the given IP address.
func (w *Views) Address(ctx context.Context, dc string, a netip.Addr) (at *view.Address, st view.State, err error) {
	if w.own(dc) {
		at, st, err = w.deps.Own.Address(ctx, "", a)
	} else {
		at, st, err = lookup(ctx, w, dc, func(m *view.Mirror) (*view.Address, view.State, error) { return m.Address(ctx, "", a) })
	}
	return at, followedState(st, at != nil && (catalog.AnyStale(at.Services) || slices.ContainsFunc(at.Nodes, (*catalog.Node).Stale))), err
}

// followedState marks st as stale if the answer includes stale records. Such records come from a followed Consul cluster, or from a
// Kubernetes cluster whose node misses its heartbeats.
func followedState(st view.State, stale bool) view.State {
	if stale && !st.Stale {
		st.Stale, st.From = true, `a followed cluster of Consul or a cluster of Kubernetes; see "consul doctor"`
	}
	return st
}

func lookup[T any](ctx context.Context, w *Views, dc string, look func(*view.Mirror) (*T, view.State, error)) (*T, view.State, error) {
	r, err := w.remote(ctx, dc)
	if err != nil {
		return nil, withoutMirror(err), err
	}
	v, st, err := look(r.mirror)
	if err == nil {
		err = w.checkAge(st)
	}
	if err == nil && v == nil && !connected(ctx, r.mirror, st) {
		if view.IsNoWait(ctx) && !st.Stale {
			return nil, st, view.ErrWouldWait
		}
		// A known name can be served stale, but a missing name may have been registered since the
		// connection was lost.
		err = fault.Newf(fault.Unavailable,
			"datacenter %s is not reachable, so this agent cannot tell whether the service or node exists there: "+
				"check \"consul members -wan\"", dc)
		if !view.IsNoWait(ctx) { // Status takes a lock
			if refused := r.mirror.Status().Refused; refused != nil {
				err = fault.Newf(fault.Unavailable, "this agent cannot tell whether the service or node exists in datacenter %s: %v", dc, refused)
			}
		}
		err = &view.WasAbsentError{Err: err, Age: st.Age}
	}
	if absent, ok := errors.AsType[*view.WasAbsentError](err); ok && w.checkAge(view.State{Stale: true, Age: absent.Age}) != nil {
		err = absent.Err
	}
	if err != nil {
		return nil, st, err
	}
	return v, st, nil
}

// connected reports whether a mirror has a session. If there is no session but st is not stale yet, the mirror may be switching
// servers, so connected waits briefly. It waits even if st.Lost is set, because that flag outlasts a datacenter's recovery.
func connected(ctx context.Context, m *view.Mirror, st view.State) bool {
	const step, moveTime = 20 * time.Millisecond, 300 * time.Millisecond
	for waited := time.Duration(0); !m.Stats().Connected; waited += step {
		if st.Stale || waited >= moveTime || !sleep.For(ctx, step) {
			return false
		}
	}
	return true
}

// State returns how up to date a datacenter's answers are.
func (w *Views) State(ctx context.Context, dc string) (view.State, error) {
	if w.own(dc) {
		return w.deps.Own.State(ctx, "")
	}
	r, err := w.remote(ctx, dc)
	if err != nil {
		return withoutMirror(err), err
	}
	return r.mirror.State(ctx, "")
}

// Below reports whether any node name in dc ends in "."+name.
func (w *Views) Below(ctx context.Context, dc, name string) bool {
	if w.own(dc) {
		return w.deps.Own.Below(ctx, "", name)
	}
	r, err := w.remote(ctx, dc)
	return err == nil && r.mirror.Below(ctx, "", name)
}

// Subscribe opens another agent's session for the remote datacenter dc. See view.Relay.Subscribe for limit, and
// view.Feed.Subscribe for the constraints on wake.
func (w *Views) Subscribe(ctx context.Context, dc string, limit *view.Detour, wake func()) (view.Subscriber, error) {
	r, err := w.relay(ctx, dc)
	if err != nil {
		return nil, err
	}
	return r.Subscribe(ctx, limit, wake)
}
