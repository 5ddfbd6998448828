package guard

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

const (
	// blocksWait is the time limit of one blocking query, and how long the blocks are followed after the last check of a
	// token. An open call costs the servers a ping each second, which thousands of idle agents must not cause.
	blocksWait = 5 * time.Second
	// blocksHold is how long the first check after a pause waits for the list.
	blocksHold = 100 * time.Millisecond
	// blocksMaxStale is the age of a server's state above which another server must answer.
	blocksMaxStale = 5 * time.Second
	// blocksPause is the shortest time between two queries, and blocksRetry the longest after failures.
	blocksPause = 100 * time.Millisecond
	blocksRetry = 10 * time.Second
)

// blocks has the blocked tokens of the datacenter, which the agent's caches do not know of.
type blocks struct {
	wake    chan struct{} // signals that the blocks are to be followed; capacity 1
	blocked atomic.Pointer[[]acl.Digest]

	mu    sync.Mutex
	used  time.Time     // when a token was last checked
	asked chan struct{} // closed after the first attempt to get the list; nil while the blocks are not followed
}

// await makes sure that the blocks are followed, and waits briefly for the list if they were not.
func (b *blocks) await(ctx context.Context) {
	b.mu.Lock()
	if b.used = time.Now(); b.asked == nil {
		b.asked = make(chan struct{})
		b.wake <- struct{}{}
	}
	asked := b.asked
	b.mu.Unlock()
	select {
	case <-asked:
		return
	default:
	}
	select {
	case <-asked:
	case <-time.After(blocksHold):
		b.endWait() // the requests of an agent without servers wait only once
	case <-ctx.Done():
	}
}

// endWait ends the wait of await.
func (b *blocks) endWait() {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.asked:
	default:
		if b.asked != nil {
			close(b.asked)
		}
	}
}

// needed reports whether a token was checked lately. Otherwise the blocks count as not followed from now on.
func (b *blocks) needed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.used) >= blocksWait {
		b.asked = nil
	}
	return b.asked != nil
}

// WatchBlocks follows the blocked tokens while the agent checks tokens, until ctx is done.
func (g *Guard) WatchBlocks(ctx context.Context) {
	for {
		select {
		case <-g.blocks.wake:
			g.watchBlocks(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (g *Guard) watchBlocks(ctx context.Context) {
	var index uint64
	for failures := 0; ctx.Err() == nil; {
		opts := rpc.ReadOptions{MinIndex: index, MaxWait: blocksWait, Consistency: rpc.Stale, MaxStale: blocksMaxStale}
		out, err := rpc.Call(ctx, g.deps.Caller, rpc.ACLBlockDigests, &rpc.ACLListRequest{ReadOptions: opts})
		pause := blocksPause
		if err != nil { // the last list stays in force; unreachable servers are logged elsewhere
			index, failures = 0, failures+1
			pause = sleep.Backoff(failures, blocksPause, blocksRetry)
		} else if failures = 0; out.Index != index {
			index = out.Index
			g.forget(append(out.Gone, g.blocks.ended(out.Blocked)...))
			g.blocks.blocked.Store(&out.Blocked)
		}
		g.blocks.endWait()
		if sleep.For(ctx, pause); !g.blocks.needed() {
			return
		}
	}
}

// ended returns the known blocks that a new list lacks. Their tokens may have been deleted while the agent was idle.
func (b *blocks) ended(now []acl.Digest) []acl.Digest {
	before := b.blocked.Load()
	if before == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*before), func(d acl.Digest) bool { return slices.Contains(now, d) })
}

// forget drops tokens from all caches, so that none outlives its block.
func (g *Guard) forget(gone []acl.Digest) {
	if len(gone) == 0 {
		return
	}
	isGone := func(accessor string) bool { return slices.Contains(gone, acl.AccessorDigest(accessor)) }
	if g.cache != nil {
		g.cache.Forget(isGone)
	}
	g.remote.mu.Lock()
	defer g.remote.mu.Unlock()
	for _, cache := range g.remote.caches {
		cache.Forget(isGone)
	}
}

// unlessBlocked resolves a token through one of the agent's caches, and refuses it if it is blocked.
func (g *Guard) unlessBlocked(ctx context.Context, cache *acl.Resolver, secret string) (*acl.Principal, error) {
	g.blocks.await(ctx)
	// The principal of a down policy does not have the token's accessor ID, but the cache has.
	said, blocked := cache.Cached(secret), g.blocks.blocked.Load()
	if said != nil && blocked != nil && len(*blocked) > 0 && slices.Contains(*blocked, acl.AccessorDigest(said.Accessor)) {
		return nil, acl.ErrBlocked(said.Accessor, g.cfg.Datacenter)
	}
	return cache.Principal(ctx, secret)
}
