package daemon

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"time"

	"consul.internal/bridge"
	"consul.internal/catalog"
	"consul.internal/kv"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/store"
	"consul.internal/store/state"
	"consul.internal/view"
)

// replicatedCatalog is the catalog of this datacenter as a bridge.Catalog.
type replicatedCatalog struct{ store *store.Store }

func (c replicatedCatalog) Nodes() []*catalog.Inventory {
	_, nodes := c.store.State().Inventory(nil).Nodes("")
	return nodes
}

func (c replicatedCatalog) Transact(ctx context.Context, ops []kv.Op) error {
	_, err := c.store.Transact(ctx, ops)
	return err
}

// followedCatalog has a followed datacenter of another name in this server's memory. It is a
// bridge.Catalog.
type followedCatalog struct {
	state  *state.State
	dir    *view.Directory
	feed   *view.Feed
	caller rpc.Caller
	writer atomic.Pointer[bridge.Bridge]
}

func (d *Daemon) newFollowedCatalog(datacenter string) *followedCatalog {
	c := &followedCatalog{dir: view.NewDirectory()}
	history := rand.Text() // subscribers cannot resume at another server's copy
	c.feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
		// Epoch 0 would mean a cluster that waits for its restore.
		Origin: func() (string, uint64) { return history, 1 }, LeaderAge: c.silence, FilterFor: d.viewFilter(),
	}, c.dir)
	c.feed.Apply(catalog.Batch{Index: 1, Reset: true})
	c.state = state.New(c.feed.Apply)
	c.caller = d.srv.Serve(server.Followed{Datacenter: datacenter, State: c.state, Loaded: c.dir.Ready, Silence: c.silence})
	return c
}

func (c *followedCatalog) silence() time.Duration {
	if b := c.writer.Load(); b != nil {
		return b.Silence()
	}
	return 0
}

func (c *followedCatalog) Nodes() []*catalog.Inventory {
	_, nodes := c.state.Inventory(nil).Nodes("")
	return nodes
}

// Transact uses the time as index, so that a blocking query can continue at another server.
func (c *followedCatalog) Transact(_ context.Context, ops []kv.Op) error {
	tx := c.state.Begin(max(c.state.Index()+1, uint64(time.Now().UnixMilli())))
	if _, err := (state.Operations{Txn: tx}).Apply(ops); err != nil {
		tx.Abort()
		return err
	}
	tx.Commit()
	return nil
}
