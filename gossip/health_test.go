package gossip

import (
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/model/catalog"
)

func TestAskHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var pools []*Pool
		for i, letter := range []string{"a", "b"} {
			cfg := l.config(i)
			cfg.Name = strings.Repeat(letter, 128)
			p := l.make(cfg)
			p.prober.health = func(services []catalog.ServiceHash) (report []catalog.LocalHealth) {
				for _, hash := range services {
					report = append(report, catalog.LocalHealthy+catalog.LocalHealth(hash%3))
				}
				return report
			}
			if err := p.Open(t.Context()); err != nil {
				t.Fatal(err)
			}
			pools = append(pools, p)
		}
		defer l.close(pools...)
		asker, other := pools[0], pools[1]
		if !l.joins(asker, other) {
			t.Fatal("the pools do not join")
		}
		synctest.Wait()
		services := make([]catalog.ServiceHash, 3*healthPage+1)
		for i := range services {
			services[i] = math.MaxUint64 - catalog.ServiceHash(i)
		}
		silence := make([]catalog.LocalHealth, len(services))
		ask := func(when, id string, want []catalog.LocalHealth) {
			if got := asker.AskHealth(t.Context(), other.cfg.Name, id, services); !slices.Equal(got, want) {
				t.Errorf("AskHealth %s = %v, want %v", when, got, want)
			}
		}
		ask("with the largest packets", other.cfg.NodeID, other.prober.health(services))
		ask("for another node ID", asker.cfg.NodeID, silence)
		l.net.Isolate(ip(1))
		ask("without a reply", other.cfg.NodeID, silence)
		l.net.HealAll()
	})
}
