package bridge

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// Catalog gives a Bridge read and write access to one of this server's catalogs.
type Catalog interface {
	// Nodes returns all nodes with their services and checks.
	Nodes() []*catalog.Inventory
	// Transact applies all operations or none.
	Transact(ctx context.Context, ops []kv.Op) error
}

type Deps struct {
	Own       Catalog // the local datacenter's catalog
	Into      Catalog // receives the source's entries
	Transport *http.Transport
	// Loaded, if not nil, is called after each import that leaves Into with a complete copy of the source.
	Loaded func()
	Log    *zap.Logger
}

// Bridge imports the catalog of one Consul datacenter, the source, and publishes local services to it.
type Bridge struct {
	cfg      Config
	deps     Deps
	problems *problems
	follower *follower
	// toImport and toPublish signal that a pass is due.
	toImport, toPublish signal

	mu        sync.Mutex
	published int  // number of local instances published in the source
	counted   bool // whether published has been determined yet
}

// New returns a Bridge whose initial state is the set of entries already imported into deps.Into.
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

// Follow keeps Deps.Into up to date until ctx is done. It must be called at most once.
func (b *Bridge) Follow(ctx context.Context) {
	b.deps.Log.Info("following a datacenter of Consul", zap.Strings("addresses", b.cfg.Addresses), zap.Bool("publish", b.cfg.Publish))
	defer b.deps.Transport.CloseIdleConnections()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { b.follower.run(ctx) })
	repeat(ctx, b.toImport, b.importPass)
}

// Publish keeps the local services registered in the source until ctx is done, or deregisters them
// if Source.Publish is false. Only the leader calls Publish, and only while Follow is running.
func (b *Bridge) Publish(ctx context.Context) {
	p := &publisher{Bridge: b, refused: map[string]time.Time{}}
	repeat(ctx, b.toPublish, p.pass)
}

// Changed notifies the bridge that Deps.Own has changed. It does not block.
func (b *Bridge) Changed() {
	if b.cfg.Merged() {
		b.toImport.send()
	}
	b.toPublish.send()
}

// Silence returns the time since the followed cluster last confirmed its service list, or 0 if the list is not stale.
func (b *Bridge) Silence() time.Duration { return b.follower.silence() }

// Status describes the bridge for operators.
func (b *Bridge) Status() rpc.FollowedDatacenter {
	s := b.follower.status()
	s.Datacenter, s.Publish, s.Problems = b.cfg.Datacenter, b.cfg.Publish, b.problems.list()
	if b.cfg.Publish && b.cfg.Token != "" { // a token means that the source has ACLs
		s.Notes = []string{fmt.Sprintf("a node such as web-1 is published as %s, which ACL rules for node \"web-1\" do not match there; "+
			"tokens with such rules need one for the new name to see its services", b.cfg.publishedName("web-1"))}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s.Published, s.PublishedUnknown = b.published, !b.counted
	return s
}
