package bridge

import (
	"context"
	"net/http"
	"sync"
	"time"

	"consul.internal/catalog"
	"consul.internal/kv"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// Catalog is a catalog of this server.
type Catalog interface {
	// Nodes returns all nodes with their services and checks.
	Nodes() []*catalog.Inventory
	// Transact applies all operations or none.
	Transact(ctx context.Context, ops []kv.Op) error
}

// Deps are the dependencies of a Bridge.
type Deps struct {
	Own       Catalog // of this datacenter
	Into      Catalog // receives the source's entries
	Transport *http.Transport
	// Loaded is called after each write that leaves Into with all of the source. Optional.
	Loaded func()
	Log    *zap.Logger
}

// Bridge follows one source and publishes to it.
type Bridge struct {
	cfg      Config
	deps     Deps
	problems *problems
	follower *follower
	// toImport and toPublish signal that a pass is due.
	toImport, toPublish signal

	mu        sync.Mutex
	published int  // instances in the source
	counted   bool // published was read from the source
}

// New returns a Bridge that begins with the copies that deps.Into has.
func New(cfg Config, deps Deps) *Bridge {
	deps.Log = deps.Log.With(zap.String("datacenter", cfg.Datacenter))
	b := &Bridge{cfg: cfg, deps: deps, problems: newProblems(deps.Log), toImport: newSignal(), toPublish: newSignal()}
	b.follower = newFollower(&b.cfg, deps.Transport, b.problems, func() {
		b.toImport.send()
		b.toPublish.send()
	})
	b.follower.seed(index(deps.Into.Nodes()))
	return b
}

// Follow keeps Deps.Into up to date until ctx ends. It may be called once.
func (b *Bridge) Follow(ctx context.Context) {
	b.deps.Log.Info("following a datacenter of Consul", zap.Strings("addresses", b.cfg.Addresses), zap.Bool("publish", b.cfg.Publish))
	defer b.deps.Transport.CloseIdleConnections()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { b.follower.run(ctx) })
	repeat(ctx, b.toImport, b.importPass)
}

// Publish keeps this datacenter's services in the source up to date until ctx ends, or removes
// them if Source.Publish is false. Only the leader calls it, while Follow runs.
func (b *Bridge) Publish(ctx context.Context) {
	p := &publisher{Bridge: b, refused: map[string]time.Time{}}
	repeat(ctx, b.toPublish, p.pass)
}

// Changed reports a change of Deps.Own. It does not block.
func (b *Bridge) Changed() {
	if b.cfg.Merged() {
		b.toImport.send()
	}
	b.toPublish.send()
}

// Silence returns for how long the source's list of services has not been confirmed, or 0 while
// it counts as current.
func (b *Bridge) Silence() time.Duration { return b.follower.silence() }

// Status describes the bridge for operators.
func (b *Bridge) Status() rpc.FollowedDatacenter {
	s := b.follower.status()
	s.Datacenter, s.Publish, s.Problems = b.cfg.Datacenter, b.cfg.Publish, b.problems.list()
	b.mu.Lock()
	defer b.mu.Unlock()
	s.Published, s.PublishedUnknown = b.published, !b.counted
	return s
}
