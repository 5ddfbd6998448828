package prepared

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
)

func TestLateReplyDoesNotUndoConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		c := New(DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) {
			if calls.Add(1) > 1 {
				return Answer{}, fault.Unavailable
			}
			time.Sleep(5 * time.Second)
			return resultOn("w1"), nil
		})
		defer c.Close()
		_, _ = c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}) // it goes on in the background
		if !c.Refresh(t.Context(), &arrival.Change{Datacenter: "dc1", Drain: catalog.Drain{ID: "all"}}) {
			t.Fatal("an empty cache does not confirm")
		}
		time.Sleep(time.Minute)
		if r, _ := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); len(r.Instances) > 0 {
			t.Errorf("got the drained instance on %s, want no result", r.Instances[0].Node.Name)
		}
	})
}
