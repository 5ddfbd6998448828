package memory

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"consul.internal/internal/deadline"
)

// Account is the context of one request. It keeps the share of a reply from its arrival until the request passes it on. Its
// methods are safe for concurrent use, and for a nil Account.
type Account struct {
	context.Context
	replies  *Replies
	stage    int
	ofBranch atomic.Bool

	mu     sync.Mutex
	kept   *Share
	stop   func() // ends the Watch of kept
	closed bool
}

type accountKey struct{}

// NewAccount returns the Account of a request that has visited a number of servers. The caller must close it.
func (r *Replies) NewAccount(ctx context.Context, hop int) *Account {
	return &Account{Context: ctx, replies: r, stage: min(hop, stages-1)}
}

// Value implements context.Context.
func (a *Account) Value(key any) any {
	if key == (accountKey{}) {
		return a
	}
	return a.Context.Value(key)
}

// AccountOf returns the Account of ctx, or nil.
func AccountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// ByBranch says that the request comes from a branch.
func (a *Account) ByBranch() {
	if a != nil {
		a.ofBranch.Store(true)
	}
}

// Largest returns the most bytes that the request's reply may take.
func (a *Account) Largest() int {
	if a == nil {
		return math.MaxInt
	}
	return a.replies.Share(a).Largest()
}

// Afford reports whether the request has a share, and takes one of bytes if that needs no waiting.
func (a *Account) Afford(bytes int) bool {
	if a == nil {
		return true
	}
	s := a.replies.Claim(a)
	defer a.Keep(s)
	return s.Bytes() > 0 || s.Grow(bytes)
}

// Await is like Share.Wait, and keeps the share. The request should hold nothing large meanwhile.
func (a *Account) Await(ctx context.Context, bytes, length int) error {
	if a == nil {
		return nil
	}
	deadline.Extend(ctx)
	s := a.replies.Claim(a)
	defer a.Keep(s)
	if err := s.Wait(ctx, bytes, length); err != nil {
		return Busy(err)
	}
	return nil
}

// Keep takes over a share. Of several shares it keeps the largest. A request that turns to other work loses it like a stalled reader.
func (a *Account) Keep(s *Share) {
	if a == nil {
		s.Release()
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || s.Bytes() == 0 || (a.kept != nil && a.kept.Bytes() >= s.Bytes()) {
		s.Release()
		return
	}
	if old := a.take(); old != nil {
		old.Release()
	}
	a.kept, a.stop = s, s.Watch(s.Release)
}

// take returns the kept share, or nil. The caller holds a.mu.
func (a *Account) take() *Share {
	s := a.kept
	if s != nil {
		a.stop()
		a.kept = nil
	}
	return s
}

// Claim hands out the kept share, or else an empty one. The caller must release it.
func (r *Replies) Claim(ctx context.Context) *Share {
	if a := AccountOf(ctx); a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		if s := a.take(); s != nil {
			return s
		}
	}
	return r.Share(ctx)
}

// Release gives up the kept share. A request does so before it waits.
func (a *Account) Release() { a.release(false) }

// Close gives up the kept share, and any that comes later.
func (a *Account) Close() { a.release(true) }

func (a *Account) release(final bool) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = a.closed || final
	if s := a.take(); s != nil {
		s.Release()
	}
}
