package backend

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-memdb"
)

// TestWaiter checks for different numbers of channels that a wait ends with a change, with the
// total time of all waits, and with its context.
func TestWaiter(t *testing.T) {
	for _, channels := range []int{0, 1, maxSelectChannels, maxSelectChannels + 1, 40} {
		t.Run(fmt.Sprint(channels), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ctx, cancel := context.WithCancel(t.Context())
				wait := waiter{max: time.Minute}
				defer wait.stop()
				for i := range channels {
					ws, all := memdb.NewWatchSet(), make([]chan struct{}, channels)
					for j := range all {
						all[j] = make(chan struct{})
						ws.Add(all[j])
					}
					time.AfterFunc(time.Second, func() { close(all[i]) })
					if !wait.wait(ctx, ws) {
						t.Fatalf("change %d was not seen", i)
					}
				}
				if took, want := time.Since(began), time.Duration(channels)*time.Second; took != want {
					t.Fatalf("the changes took %v, want %v", took, want)
				}
				ws := memdb.NewWatchSet()
				for range channels {
					ws.Add(make(chan struct{}))
				}
				if wait.wait(ctx, ws) || time.Since(began) != time.Minute {
					t.Errorf("it ended after %v in all", time.Since(began))
				}
				long := waiter{max: time.Hour}
				defer long.stop()
				time.AfterFunc(time.Second, cancel)
				if long.wait(ctx, ws) || time.Since(began) != time.Minute+time.Second {
					t.Errorf("it did not end with its context, but after %v", time.Since(began))
				}
			})
		})
	}
}
