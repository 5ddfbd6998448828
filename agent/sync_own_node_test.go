package agent

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
)

// TestLooksAtOwnNode counts the comparisons that an hour of looks triggers.
func TestLooksAtOwnNode(t *testing.T) {
	for _, c := range []struct {
		name  string
		node  *catalog.Node
		known bool
		want  int
	}{
		{"registered", &catalog.Node{Meta: map[string]string{catalog.VersionMetaKey: "1.21.0"}}, true, 0},
		{"without servers", nil, false, 0},
		{"hidden from the DNS token", nil, true, 5},
		{"written by the leader", &catalog.Node{}, true, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.SyncInterval = time.Minute
			s := newSyncer(cfg, withStubs(Deps{
				Node: func(context.Context) (*catalog.Node, bool) { return c.node, c.known },
			}).withDefaults())
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			go s.watchNode(ctx)
			got := 0
			for ctx.Err() == nil {
				select {
				case <-s.now:
					got++
				case <-ctx.Done():
				}
			}
			if got != c.want {
				t.Errorf("%s: %d comparisons, want %d", c.name, got, c.want)
			}
		})
	}
}

func TestNodeIsCreatedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, cfg := time.Now(), testConfig()
		cfg.SyncInterval = time.Minute
		s := newSyncer(cfg, withStubs(Deps{Node: func(context.Context) (*catalog.Node, bool) {
			index := 1 + uint64(time.Since(began)/time.Minute)
			return &catalog.Node{Meta: map[string]string{catalog.VersionMetaKey: "1.21.0"}, CreateIndex: index}, true
		}}).withDefaults())
		go s.watchNode(t.Context())
		for _, want := range []int{0, 1} {
			if time.Sleep(50 * time.Second); len(s.now) != want {
				t.Errorf("%d comparisons are due after %v, want %d", len(s.now), time.Since(began), want)
			}
		}
	})
}

func TestNodeIsLostInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, cfg := time.Now(), testConfig()
		cfg.SyncInterval = time.Minute
		s := newSyncer(cfg, withStubs(Deps{Node: func(context.Context) (*catalog.Node, bool) {
			return nil, time.Since(began) > time.Hour
		}}).withDefaults())
		go s.watchNode(t.Context())
		if time.Sleep(time.Hour + 3*nodeLook); len(s.now) != 1 {
			t.Error("no comparison is due")
		}
	})
}
