package memory

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/cpu"
)

// waitFor starts a Wait, and returns a function that reports whether it has succeeded.
func waitFor(t *testing.T, s *Share, bytes int) (granted func() bool) {
	go func() { _ = s.Wait(t.Context(), bytes, UnknownLength) }()
	synctest.Wait()
	return func() bool {
		synctest.Wait()
		return s.Bytes() == bytes
	}
}

func reading(t *testing.T, r *Replies, hop int) context.Context {
	return r.NewAccount(cpu.New(func() int { return 1 }).Admit(t.Context(), cpu.Read), hop)
}

func TestSharesWaitInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReplies(Plan{Replies: 100, LargestReply: 100})
		ctx := reading(t, r, 0)
		first := r.Share(ctx)
		if first.Try(51) || !first.Try(50) || !first.Grow(80) {
			t.Fatalf("an idle budget of 100 gave %d, want 50 by Try and 80 by Grow", first.Bytes())
		}
		large, small := waitFor(t, r.Share(ctx), 60), waitFor(t, r.Share(ctx), 10)
		if large() || small() || r.Share(ctx).Grow(1) {
			t.Errorf("a share has overtaken one that waits: %+v", r.Load())
		}
		if urgent := waitFor(t, r.Share(t.Context()), 20); !urgent() {
			t.Error("the agent's own work waits behind users' reads")
		}
		if branch := waitFor(t, r.Share(OfBranch(ctx)), 20); !branch() {
			t.Error("the reply of a branch takes the budget of users' reads")
		}
		caller := r.NewAccount(t.Context(), 0)
		if caller.ByBranch(); !waitFor(t, r.Share(caller), 20)() {
			t.Error("the call of a branch takes the budget of the agent's own work")
		}
		if first.Release(); !large() || !small() {
			t.Errorf("after the release: %+v, want both shares granted", r.Load())
		}
	})
}

func TestEachStageCanGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReplies(Plan{Replies: 100, LargestReply: 100})
		r.Share(reading(t, r, 1)).Set(100)
		same := waitFor(t, r.Share(reading(t, r, 1)), 10)
		next, second := waitFor(t, r.Share(reading(t, r, 2)), 10), waitFor(t, r.Share(reading(t, r, 2)), 10)
		if same() || !next() || second() {
			t.Errorf("granted: same stage %t, next stage %t and %t; want only the first of the next stage", same(), next(), second())
		}
	})
}

func TestBriefRepliesPassSlowReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReplies(Plan{Replies: 100, LargestReply: 100})
		ctx := reading(t, r, 0)
		r.Share(ctx).Set(100)
		long, first, second := waitFor(t, r.Share(ctx), 10), r.Share(ctx), r.Share(ctx)
		for _, s := range []*Share{first, second} {
			go func() { _ = s.Wait(t.Context(), 10, Brief) }()
			synctest.Wait()
		}
		if long() || first.Bytes() != 10 || second.Bytes() != 0 {
			t.Errorf("a full budget gave two brief replies %d and %d bytes, want 10 and 0", first.Bytes(), second.Bytes())
		}
		if !first.Grow(briefShare) || first.Grow(briefShare+1) {
			t.Errorf("a brief share has grown to %d beyond the budget, want %d", first.Bytes(), briefShare)
		}
		if first.Release(); long() || second.Bytes() != 10 {
			t.Errorf("after the first brief reply, the second has %d bytes, want 10", second.Bytes())
		}
	})
}

func TestCanceledWaitLetsOthersPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReplies(Plan{Replies: 100, LargestReply: 100})
		ctx := reading(t, r, 0)
		r.Share(ctx).Set(50)
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		failed := make(chan error)
		go func() { failed <- r.Share(ctx).Wait(brief, 100, UnknownLength) }()
		synctest.Wait()
		behind := waitFor(t, r.Share(ctx), 10)
		if err := <-failed; !errors.Is(err, context.DeadlineExceeded) || !behind() {
			t.Errorf("Wait = %v with %+v, want the deadline, and the next share granted", err, r.Load())
		}
	})
}

func TestIdleHolderGivesWayOnlyToWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReplies(Plan{Replies: 100, LargestReply: 100})
		ctx := reading(t, r, 0)
		held := r.Share(ctx)
		held.Set(100)
		AccountOf(ctx).Keep(held)
		if time.Sleep(time.Hour); held.Bytes() != 100 {
			t.Fatal("a share was taken away although nobody waits")
		}
		granted := waitFor(t, r.Share(ctx), 10)
		if time.Sleep(Stall); !granted() {
			t.Errorf("%+v, want the idle share released", r.Load())
		}
	})
}

func TestClosedAccountKeepsNothing(t *testing.T) {
	r := NewReplies(Plan{Replies: 100, LargestReply: 100})
	ctx := reading(t, r, 0)
	for _, bytes := range []int{10, 30, 20} {
		s := r.Share(ctx)
		s.Set(bytes)
		AccountOf(ctx).Keep(s)
	}
	if got := r.Load().Bytes; got != 30 {
		t.Errorf("the account keeps %d bytes, want its largest share of 30", got)
	}
	AccountOf(ctx).Close()
	late := r.Share(ctx)
	late.Set(10)
	if AccountOf(ctx).Keep(late); r.Load().Bytes != 0 {
		t.Errorf("after Close: %+v, want nothing", r.Load())
	}
}
