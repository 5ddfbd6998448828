package readcache

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

const replyDelay = 10 * time.Millisecond

// keyServer has one key, whose flags are its index. Its replies take replyDelay on their way.
type keyServer struct {
	mu      sync.Mutex
	index   uint64
	rules   uint64 // the index at which the token's rules have changed; only blocked queries report it
	err     error
	changed chan struct{}
	calls   int
}

func (s *keyServer) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *keyServer) Call(ctx context.Context, _ string, in, out any) error {
	opts, rules := rpc.ReadOf(in), uint64(0)
	s.mu.Lock()
	if s.calls++; s.index <= opts.MinIndex && s.err == nil {
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(opts.MaxWait):
		case <-ctx.Done():
		}
		s.mu.Lock()
		rules = s.rules
	}
	reply, err := rpc.EntriesReply{ReadMeta: rpc.ReadMeta{Index: max(s.index, rules)}, Entries: []*kv.Entry{{Flags: s.index}}}, s.err
	reply.NotModified = reply.Index <= opts.MinIndex
	s.mu.Unlock()
	if !sleep.For(ctx, replyDelay) {
		return fault.With(fault.Unavailable, ctx.Err())
	}
	*out.(*rpc.EntriesReply) = reply
	return err
}

type watched struct {
	rpc.EntriesReply
	err   error
	after time.Duration
}

// A watcher starts a blocking query for the index 1, and returns when that waits.
type watcher func(context.Context, rpc.ReadOptions) <-chan watched

func withWatchers(t *testing.T, test func(t *testing.T, s *keyServer, watch watcher)) {
	synctest.Test(t, func(t *testing.T) {
		s := &keyServer{index: 1, changed: make(chan struct{})}
		w := &Watchers{Next: s, Datacenter: "dc1"}
		test(t, s, func(ctx context.Context, opts rpc.ReadOptions) <-chan watched {
			result, began := make(chan watched, 1), time.Now()
			if opts.MinIndex = 1; opts.MaxWait == 0 {
				opts.MaxWait = time.Minute
			}
			go func() {
				var got watched
				got.err = w.Call(ctx, rpc.KeyGet.Name, &rpc.KeyGetRequest{ReadOptions: opts, Key: "k"}, &got.EntriesReply)
				got.after = time.Since(began)
				result <- got
			}()
			synctest.Wait()
			return result
		})
		synctest.Wait()
		if len(w.calls) > 0 {
			t.Errorf("%d calls are left", len(w.calls))
		}
	})
}

func TestEqualWatchersShareCalls(t *testing.T) {
	for name, c := range map[string]struct {
		opts  func(i int) rpc.ReadOptions
		calls int
	}{
		"default":            {func(int) rpc.ReadOptions { return rpc.ReadOptions{} }, 2},
		"other wait times":   {func(i int) rpc.ReadOptions { return rpc.ReadOptions{MaxWait: time.Duration(i+1) * time.Second} }, 2},
		"stale":              {func(int) rpc.ReadOptions { return rpc.ReadOptions{Consistency: rpc.Stale} }, 1},
		"two tokens":         {func(i int) rpc.ReadOptions { return rpc.ReadOptions{Target: rpc.Target{Token: "ab"[i%2:]}} }, 4},
		"another datacenter": {func(int) rpc.ReadOptions { return rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc2"}} }, 10},
	} {
		withWatchers(t, func(t *testing.T, s *keyServer, watch watcher) {
			var results []<-chan watched
			for i := range 10 {
				results = append(results, watch(t.Context(), c.opts(i)))
			}
			s.change(func() { s.index = 2 })
			for _, result := range results {
				got := <-result
				if got.err != nil || got.Index != 2 || got.Entries[0].Flags != 2 {
					t.Fatalf("%s: a watcher has got %+v, want the index 2", name, got)
				}
				got.Entries[0] = nil // each has a slice of its own
			}
			if s.calls != c.calls {
				t.Errorf("%s: 10 watchers have caused %d calls, want %d", name, s.calls, c.calls)
			}
		})
	}
}

func TestLateWatcherSeesEarlierWrite(t *testing.T) {
	withWatchers(t, func(t *testing.T, s *keyServer, watch watcher) {
		results := []<-chan watched{watch(t.Context(), rpc.ReadOptions{}), watch(t.Context(), rpc.ReadOptions{})}
		for index := uint64(2); index < 8; index++ {
			s.change(func() { s.index = index })
			synctest.Wait()
			results = append(results, watch(t.Context(), rpc.ReadOptions{}))
			time.Sleep(replyDelay * 6 / 10) // a reply is always on its way
		}
		for i, result := range results {
			if got := <-result; got.err != nil || got.Entries[0].Flags < uint64(i) {
				t.Errorf("the watcher that came after the write %d has got %+v", i, got.Entries[0])
			}
		}
	})
}

func TestEachWatcherKeepsItsWait(t *testing.T) {
	withWatchers(t, func(t *testing.T, s *keyServer, watch watcher) {
		leaves, leave := context.WithCancel(t.Context())
		left, results := watch(leaves, rpc.ReadOptions{}), map[time.Duration]<-chan watched{}
		for _, wait := range []time.Duration{20 * time.Second, 10 * time.Second, 40 * time.Second} {
			results[wait] = watch(t.Context(), rpc.ReadOptions{MaxWait: wait})
		}
		leave()
		<-left
		for wait, result := range results {
			if got := <-result; got.err != nil || got.Index != 1 || len(got.Entries) != 1 || got.after < wait || got.after > wait+wait/15 {
				t.Errorf("with the wait %v, a watcher has got %+v", wait, got)
			}
		}
	})
}

func TestWatchersFollowTheirToken(t *testing.T) {
	withWatchers(t, func(t *testing.T, s *keyServer, watch watcher) {
		for _, deletes := range []bool{false, true} {
			results := []<-chan watched{watch(t.Context(), rpc.ReadOptions{}), watch(t.Context(), rpc.ReadOptions{})}
			s.change(func() {
				if s.rules = 5; deletes {
					s.err = fault.Denied
				}
			})
			for _, result := range results {
				if got := <-result; got.after > time.Second || errors.Is(got.err, fault.Denied) != deletes || (!deletes && got.Index != 5) {
					t.Errorf("after a change of the token, which is deleted: %t, a watcher has got %+v", deletes, got)
				}
			}
		}
	})
}
