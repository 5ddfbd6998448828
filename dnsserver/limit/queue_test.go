package limit

import (
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestQueueKeepsWorkers checks that one goroutine handles queries that arrive one after
// the other, and that Close ends it.
func TestQueueKeepsWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue[int](8, 0)
		var wg sync.WaitGroup
		var mu sync.Mutex
		begun, done := 0, 0
		add := func(n int) {
			if run, _ := q.Add(n, netip.Addr{}, 0); run {
				begun++
				wg.Go(func() {
					for ok := true; ok; _, ok = q.Next() {
						mu.Lock()
						done++
						mu.Unlock()
					}
				})
			}
		}
		for i := range 100 {
			add(i)
			synctest.Wait()
		}
		if begun != 1 || done != 100 {
			t.Errorf("%d goroutines began and did %d of 100", begun, done)
		}
		for i := range 1000 {
			add(i)
		}
		synctest.Wait()
		if begun > 8 || done < 100+8 {
			t.Errorf("%d goroutines began and did %d", begun, done)
		}
		q.Close()
		q.Close()
		before := done
		add(1)
		wg.Wait() // nobody waits any more
		if done != before+1 {
			t.Errorf("%d were done after the end", done-before)
		}
	})
}

// TestBurstAndFlood checks that the backlog takes a burst, shrinks under a flood, and takes a burst again once it has been empty.
func TestBurstAndFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most, burst = 4, 100
		q := NewQueue[int](most, burst)
		add := func(what string, n, size, want int) {
			t.Helper()
			got := 0
			for i := range n {
				_, dropped := q.Add(i, netip.Addr{}, size)
				got += dropped
			}
			if got != want {
				t.Errorf("%s: Add dropped %d of %d elements, want %d", what, got, n, want)
			}
		}
		drain := func() {
			for q.backlog.len() > 0 {
				q.Next()
			}
		}
		add("a burst", most+burst, 1, 0)
		add("more than a burst", 10, 1, 10)
		time.Sleep(burstTime + 1)
		add("the start of a flood", 1, 1, burst+1-most)
		q.Next()
		add("a flood", 10, 1, 9)
		drain()
		add("a later burst", burst, 1, 0)
		drain()
		add("large elements", 20, burstBytes/8, 12)
	})
}
