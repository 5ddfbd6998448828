package memory

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHeadroom(t *testing.T) {
	const often, seldom = 100 * time.Millisecond, 2 * time.Minute
	for name, c := range map[string]struct {
		live     int64
		gaps     []time.Duration // before each collection
		want     []int
		releases int
	}{
		"an idle agent":       {8 << 20, []time.Duration{seldom, seldom, seldom}, nil, 0},
		"a large, busy agent": {200 << 20, []time.Duration{often, often, often}, nil, 0},
		"a small, busy agent": {8 << 20, []time.Duration{often, often, 5 * time.Second, 5 * time.Second, seldom}, []int{375, gcPercent}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []int
			releases, collected := 0, make(chan struct{})
			h := &Headroom{
				floor: busyHeadroom, live: func() int64 { return c.live }, release: func() { releases++ },
				setPercent: func(percent int) int { got = append(got, percent); return 0 },
			}
			ctx, stop := context.WithCancel(t.Context())
			h.wg.Go(func() { h.follow(ctx, func() <-chan struct{} { return collected }) })
			for _, gap := range append(c.gaps, seldom) {
				<-time.After(gap)
				collected <- struct{}{}
			}
			stop()
			if h.wg.Wait(); !slices.Equal(got, c.want) || releases != c.releases {
				t.Errorf("%s: set %v and released %d times, want %v and %d", name, got, releases, c.want, c.releases)
			}
		})
	}
}
