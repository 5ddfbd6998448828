package followed

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"time"

	"consul.internal/federation/bridge"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/store/state"
	"consul.internal/view"
)

// Store is the raft-replicated state of the local datacenter.
type Store interface {
	State() *state.State
	Transact(ctx context.Context, ops []kv.Op) ([]kv.Result, error)
}

// replicatedCatalog adapts the local datacenter's raft-replicated catalog to bridge.Catalog.
type replicatedCatalog struct{ store Store }

func (c replicatedCatalog) Nodes() []*catalog.Inventory {
	_, nodes := c.store.State().Inventory(nil).Nodes("")
	return nodes
}

func (c replicatedCatalog) Transact(ctx context.Context, ops []kv.Op) error {
	_, err := c.store.Transact(ctx, ops)
	return err
}

// memoryCatalog is this server's in-memory copy of a followed remote datacenter. It implements
// bridge.Catalog.
type memoryCatalog struct {
	state  *state.State
	dir    *view.Directory
	feed   *view.Feed
	caller rpc.Caller
	writer atomic.Pointer[bridge.Bridge]
}

func newMemoryCatalog(datacenter string, deps *Deps) *memoryCatalog {
	c := &memoryCatalog{dir: view.NewDirectory()}
	history := rand.Text() // unique per copy, so that subscribers cannot resume on another server
	c.feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
		// Use epoch 1, because 0 denotes a cluster that is waiting to be restored.
		Origin: func() (string, uint64) { return history, 1 }, LeaderAge: c.silence, FilterFor: deps.FilterFor,
	}, c.dir)
	c.feed.Apply(changefeed.Batch{Index: 1, Reset: true})
	c.state = state.New(c.feed.Apply)
	c.caller = deps.Serve(Copy{Datacenter: datacenter, State: c.state, Loaded: c.dir.Ready, Silence: c.silence})
	return c
}

func (c *memoryCatalog) silence() time.Duration {
	if b := c.writer.Load(); b != nil {
		return b.Silence()
	}
	return 0
}

func (c *memoryCatalog) Nodes() []*catalog.Inventory {
	_, nodes := c.state.Inventory(nil).Nodes("")
	return nodes
}

// Transact applies ops atomically. It derives the index from the wall clock, so that a blocking
// query can continue on another server.
func (c *memoryCatalog) Transact(_ context.Context, ops []kv.Op) error {
	tx := c.state.Begin(max(c.state.Index()+1, uint64(time.Now().UnixMilli())))
	if _, err := (state.Operations{Txn: tx}).Apply(ops); err != nil {
		tx.Abort()
		return err
	}
	tx.Commit()
	return nil
}
