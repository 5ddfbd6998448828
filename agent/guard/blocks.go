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
	// blocksWait is the wait time of a blocking query for the blocked tokens. It is also how long the agent keeps watching the list
	// after its last token check. Idle agents stop watching, because each open call costs the servers one ping per second, and
	// there may be thousands of agents.
	blocksWait = 5 * time.Second
	// blocksHold is how long the first token check after an idle period waits for the list of blocked tokens.
	blocksHold = 100 * time.Millisecond
	// blocksMaxStale is how stale a server's list may be. If it is staler, another server must answer.
	blocksMaxStale = 5 * time.Second
	// blocksPause is the minimum interval between queries. blocksRetry is the maximum backoff after failures.
	blocksPause = 100 * time.Millisecond
	blocksRetry = 10 * time.Second
)

// blocks tracks the tokens that are blocked in the local datacenter. A client agent's token cache does not reflect blocks.
type blocks struct {
	wake    chan struct{} // tells WatchBlocks to start watching; capacity 1
	blocked atomic.Pointer[[]acl.Digest]

	mu    sync.Mutex
	used  time.Time     // when a token was last checked
	asked chan struct{} // closed after the first attempt to fetch the list; nil while not watching
}

// start keeps the watch of blocked tokens running. The result is closed once the watch has tried to fetch the list.
func (b *blocks) start() (asked <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used = time.Now(); b.asked == nil {
		b.asked = make(chan struct{})
		b.wake <- struct{}{}
	}
	return b.asked
}

// await is like start. If the watch was stopped, it waits up to blocksHold for the list.
func (b *blocks) await(ctx context.Context) {
	asked := b.start()
	select {
	case <-asked:
		return
	default:
	}
	select {
	case <-asked:
	case <-time.After(blocksHold):
		b.endWait() // do not delay later requests too; the servers may be unreachable
	case <-ctx.Done():
	}
}

// endWait releases the callers that are blocked in await.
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

// needed reports whether a token was checked within the last blocksWait. If not, it marks the watch as stopped.
func (b *blocks) needed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.used) >= blocksWait {
		b.asked = nil
	}
	return b.asked != nil
}

// WatchBlocks keeps the list of blocked tokens up to date until ctx is done. It pauses while the agent is not checking any tokens.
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

// ended returns the tokens that are no longer blocked, given the new block list. These tokens may have been deleted while the agent
// was not watching.
func (b *blocks) ended(now []acl.Digest) []acl.Digest {
	before := b.blocked.Load()
	if before == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*before), func(d acl.Digest) bool { return slices.Contains(now, d) })
}

// forget removes the given tokens from the cache, so that a deleted token does not work again when its block ends.
func (g *Guard) forget(gone []acl.Digest) {
	if len(gone) > 0 {
		g.cache.Forget(func(accessor string) bool { return slices.Contains(gone, acl.AccessorDigest(accessor)) })
	}
}

// checkBlock returns acl.ErrBlocked if the token is known to be blocked.
func (g *Guard) checkBlock(secret string) error {
	// Take the accessor ID from the cache. The result of cache.Principal lacks the ID if it comes from the down policy.
	said, blocked := g.cache.Cached(secret), g.blocks.blocked.Load()
	if said != nil && blocked != nil && len(*blocked) > 0 && slices.Contains(*blocked, acl.AccessorDigest(said.Accessor)) {
		return acl.ErrBlocked(said.Accessor, g.cfg.Datacenter)
	}
	return nil
}
