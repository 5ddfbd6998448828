// Package followed runs a server's bridges to followed Consul datacenters, and keeps the server's copies of their catalogs.
package followed

import (
	"context"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/federation/bridge"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/store/state"
	"consul.internal/view"
)

type Deps struct {
	Datacenter string // the local datacenter
	Store      Store
	FilterFor  view.FilterFunc       // returns the ACL filter for a subscriber's token
	Serve      func(Copy) rpc.Caller // returns the Caller that answers reads from a copy
	WAN        func() []string       // returns the datacenters of the WAN pool
	Log        *zap.Logger
}

// Copy is this server's copy of a followed datacenter. The struct must stay convertible to server.Followed.
type Copy struct {
	Datacenter string
	State      *state.State
	Loaded     func() bool
	Silence    func() time.Duration
}

// Set manages a server's bridges to Consul datacenters. A source with the same name as the local
// datacenter is followed only by the leader, other sources by every server. Only the leader publishes.
// The zero Set follows nothing.
type Set struct {
	deps Deps
	life context.Context
	all  atomic.Pointer[map[string]*source] // by datacenter; the map is immutable

	mu     sync.Mutex      // serializes reloads and changes of leadership
	term   context.Context // nil unless this server is the leader
	sweep  task
	closed bool

	sweepFailed atomic.Bool
}

// source is a followed datacenter.
type source struct {
	cfg             bridge.Config
	transport       *http.Transport
	memory          *memoryCatalog // nil if the source has this datacenter's name
	bridge          atomic.Pointer[bridge.Bridge]
	follow, publish task
}

// task is a goroutine that can be stopped. The zero value is stopped.
type task struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// start calls run in a new goroutine. It does nothing if the task is already started.
func (t *task) start(ctx context.Context, run func(context.Context)) {
	if t.cancel == nil {
		ctx, t.cancel = context.WithCancel(ctx)
		t.wg.Go(func() { run(ctx) })
	}
}

func (t *task) stop() {
	if t.cancel != nil {
		t.cancel()
		t.wg.Wait()
		t.cancel = nil
	}
}

// Sources holds the configuration and HTTP transport of each followed datacenter. A value may be passed to Open or Reload only
// once.
type Sources struct{ byName map[string]*source }

// NewSources loads the TLS certificates of the configured datacenters. The argument dial may be nil.
func NewSources(configs []bridge.Config, dial consulhttp.Dial) (Sources, error) {
	out := map[string]*source{}
	for _, cfg := range configs {
		t, err := cfg.Transport(dial)
		if err != nil {
			return Sources{}, fault.InKey("federation.datacenter."+cfg.Datacenter, "federation.datacenter.%s: %w", cfg.Datacenter, err)
		}
		out[cfg.Datacenter] = &source{cfg: cfg, transport: t}
	}
	return Sources{out}, nil
}

// Open starts following the remote Consul datacenters. Publishing, and following a datacenter with the local name, run only on the
// leader: the caller must call Lead for each term of leadership.
func (b *Set) Open(life context.Context, sources Sources, deps Deps) {
	b.deps, b.life = deps, life
	b.set(sources.byName)
}

// Reload replaces the sources of an open Set.
func (b *Set) Reload(next Sources) {
	for _, s := range next.byName {
		s.cfg.Own = b.deps.Datacenter // the local datacenter cannot change on reload
	}
	b.set(next.byName)
}

func (b *Set) Close() error {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.set(nil)
	return nil
}

// set replaces the followed datacenters. DNS keeps answering from the existing copies while their bridges restart.
func (b *Set) set(next map[string]*source) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		next = nil
	}
	for dc, old := range b.sources() {
		s := next[dc]
		if s != nil && reflect.DeepEqual(s.cfg, old.cfg) && s.cfg.TLS == (consulhttp.TLS{}) {
			// Keep an unchanged source running. Sources with TLS always restart, because their certificate files may have changed.
			next[dc] = old
			continue
		}
		old.publish.stop()
		old.follow.stop()
		if s != nil {
			s.memory = old.memory
			continue
		}
		if old.memory != nil {
			_ = old.memory.feed.Close() // never fails
		}
		if old.cfg.Publish && !b.closed {
			b.deps.Log.Warn("a datacenter is no longer followed, but keeps the services that were published there: "+
				"follow it with publish = false to remove them", zap.String("datacenter", dc))
		}
	}
	for dc, s := range next {
		if !s.cfg.Merged() && s.memory == nil {
			s.memory = newMemoryCatalog(dc, &b.deps)
		}
	}
	b.all.Store(&next)
	b.adjust()
}

// Lead runs the leader's bridge tasks until ctx is done.
func (b *Set) Lead(ctx context.Context) {
	b.setTerm(ctx)
	<-ctx.Done()
	var none context.Context
	b.setTerm(none)
}

func (b *Set) setTerm(term context.Context) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.term = term
	b.adjust()
}

// adjust starts and stops tasks to match the current sources and leadership. b.mu must be held.
func (b *Set) adjust() {
	own, log := replicatedCatalog{b.deps.Store}, b.deps.Log.Named("federation")
	sweeps := b.term != nil && !b.closed && b.sources()[b.deps.Datacenter] == nil
	if !sweeps || b.sweepFailed.Swap(false) { // a sweep reads the whole catalog, so an ordinary reload does not repeat it
		b.sweep.stop()
	}
	for _, s := range b.sources() {
		if b.term == nil {
			s.publish.stop()
		}
		switch {
		case s.memory == nil && b.term == nil:
			s.follow.stop()
			s.bridge.Store(nil)
		case s.bridge.Load() != nil:
		case s.memory == nil:
			s.bridge.Store(bridge.New(s.cfg, bridge.Deps{Own: own, Into: own, Transport: s.transport, Log: log}))
			s.follow.start(b.term, s.bridge.Load().Follow)
		default:
			s.bridge.Store(bridge.New(s.cfg, bridge.Deps{
				Own: own, Into: s.memory, Transport: s.transport, Loaded: s.memory.dir.SetReady, Log: log,
			}))
			s.memory.writer.Store(s.bridge.Load())
			s.follow.start(b.life, s.bridge.Load().Follow)
		}
		if b.term != nil {
			s.publish.start(b.term, s.bridge.Load().Publish)
		}
	}
	if sweeps {
		b.sweep.start(b.term, func(ctx context.Context) {
			if found, err := bridge.Remove(ctx, own); err != nil && ctx.Err() == nil {
				b.sweepFailed.Store(true)
				log.Error("could not remove the nodes of a datacenter that is no longer followed; \"consul reload\" tries again",
					zap.Error(err))
			} else if found {
				log.Warn("removed the nodes of a followed datacenter, because this leader has no federation block for it; " +
					"if that is a mistake, add it on all servers")
			}
		})
	}
}

func (b *Set) sources() map[string]*source {
	if all := b.all.Load(); all != nil {
		return *all
	}
	return nil
}

// catalog returns the in-memory catalog of a followed remote datacenter, or nil if there is none.
func (b *Set) catalog(datacenter string) *memoryCatalog {
	if s := b.sources()[datacenter]; s != nil {
		return s.memory
	}
	return nil
}

// Caller returns the Caller that serves a followed remote datacenter, or nil if there is none.
func (b *Set) Caller(datacenter string) rpc.Caller {
	if c := b.catalog(datacenter); c != nil {
		return c.caller
	}
	return nil
}

// Feed returns the Feed of a followed remote datacenter, or nil if there is none.
func (b *Set) Feed(datacenter string) *view.Feed {
	if c := b.catalog(datacenter); c != nil {
		return c.feed
	}
	return nil
}

// Names returns the followed datacenters, sorted.
func (b *Set) Names() []string { return slices.Sorted(maps.Keys(b.sources())) }

// Changed notifies all bridges that the local catalog has changed. It does not block.
func (b *Set) Changed() {
	for _, s := range b.sources() {
		if running := s.bridge.Load(); running != nil {
			running.Changed()
		}
	}
}

// Reauthorize checks the tokens of all subscribers again.
func (b *Set) Reauthorize(ctx context.Context) {
	for _, s := range b.sources() {
		if s.memory != nil {
			s.memory.feed.Reauthorize(ctx)
		}
	}
}

// Status describes each followed datacenter for operators.
func (b *Set) Status() (out []rpc.FollowedDatacenter) {
	all := b.sources()
	for _, dc := range slices.Sorted(maps.Keys(all)) {
		status := rpc.FollowedDatacenter{Datacenter: dc, Stale: true, PublishedUnknown: true, Problems: []string{}}
		if running := all[dc].bridge.Load(); running != nil {
			status = running.Status()
		}
		if all[dc].memory != nil && slices.Contains(b.deps.WAN(), dc) {
			status.Problems = append(status.Problems,
				"the block hides a datacenter of the same name in the WAN pool: move the block to the servers of that datacenter")
		}
		out = append(out, status)
	}
	return out
}
