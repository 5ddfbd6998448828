package store

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestReadsAfterIdleRestarts checks that a verified read does not wait for entries that the FSM
// does not receive, however many of them restarts have written.
func TestReadsAfterIdleRestarts(t *testing.T) {
	cfg := testConfig(t.TempDir())
	for i := range 5 {
		s := newStore(t, cfg, testDeps())
		if err := s.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		ready(t, s)
		if i == 0 {
			register(t, s, 1)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		if err := s.VerifyLeader(ctx); err != nil {
			t.Errorf("start %d: %v", i+1, err)
		}
		cancel()
		shut(t, s)
	}
}

// TestCloseUnderLoad checks that Close returns while raft has unanswered requests.
func TestCloseUnderLoad(t *testing.T) {
	for range 5 {
		s := newStore(t, testConfig(t.TempDir()), testDeps())
		if err := s.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		ready(t, s)
		closeUnderLoad(t, s)
	}
}

func closeUnderLoad(t *testing.T, s *Store) {
	var wg sync.WaitGroup
	for w := range 32 {
		wg.Go(func() {
			for i := 0; ; i++ {
				if _, err := s.Register(t.Context(), registration(w*1000+i)); err != nil {
					return
				}
				if err := s.VerifyLeader(t.Context()); err != nil {
					return
				}
			}
		})
	}
	for s.Index() < 100 {
		runtime.Gosched()
	}
	shut(t, s)
	wg.Wait()
}

// TestCloseAnswersFutures closes a store under load. A future that raft never answers would leave its goroutine in the bubble.
func TestCloseAnswersFutures(t *testing.T) {
	for range 30 {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(t, testConfig(""), testDeps())
			if err := s.Open(t.Context()); err != nil {
				t.Fatal(err)
			}
			ready(t, s)
			closeUnderLoad(t, s)
		})
	}
}
