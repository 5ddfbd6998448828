package daemon_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"testing"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/harness"
	"consul.internal/test/judge"
	"consul.internal/test/judge/model"
	"consul.internal/test/memnet"
	"go.uber.org/zap"
)

var (
	namesSeed   = flag.Uint64("names.seed", 1, "first seed of TestTortureNames")
	namesSeeds  = flag.Uint64("names.seeds", 2, "number of its seeds; the short form has one")
	namesFaults = flag.Int("names.faults", 12, "least number of faults for each seed")
	namesLog    = flag.String("names.log", "", "write the agents' logs into this file; for one seed")
)

// TestTortureNames judges the answers of three datacenters under random faults. "make torture-names"
// runs its long form. The short form has only the faults that every seed with links has.
func TestTortureNames(t *testing.T) {
	t.Parallel()
	harness.Heavy(t)
	opts := judge.Options{Start: startUnbound, Faults: harness.Size(0, *namesFaults)}
	if *namesLog != "" {
		f, err := os.Create(*namesLog)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		opts.Log = f
	}
	var mu sync.Mutex
	var counts judge.Counts
	t.Run("seed", func(t *testing.T) {
		for i := range harness.Size(1, *namesSeeds) {
			opts := opts
			opts.Seed = *namesSeed + i
			t.Run(fmt.Sprint(opts.Seed), func(t *testing.T) {
				t.Parallel()
				one := judge.Run(t, opts)
				mu.Lock()
				defer mu.Unlock()
				counts.Add(one)
			})
		}
	})
	t.Log(counts)
	for _, rule := range model.Rules() {
		if counts.Rules[rule] == 0 {
			t.Errorf("%s applied to no answer", rule)
		}
	}
	// Seed 1 has links and loses writes with its primary. Any eight seeds in a row have both too.
	if covers := *namesSeed == 1 || counts.Seeds >= 8; counts.Promotions == 0 || covers && (counts.Links == 0 || counts.Undone == 0) {
		t.Errorf("the run had %d links, %d promotions and %d undone writes", counts.Links, counts.Promotions, counts.Undone)
	}
}

func startUnbound(ctx context.Context, s *configs.Settings, host *memnet.Host, log *zap.Logger) (*judge.Agent, error) {
	d, err := daemon.New(s, daemon.Options{Logger: log, Network: host})
	if err != nil {
		return nil, err
	}
	if err := d.Open(ctx); err != nil {
		return nil, err
	}
	names, api, err := d.Unbound(ctx)
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	ask := func(query []byte) []byte {
		reply, _ := names.Message(query, netip.IPv6Loopback())
		return reply
	}
	return &judge.Agent{DNS: ask, HTTP: api, Store: d.Store(), Close: d.Close}, nil
}
