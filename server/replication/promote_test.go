package replication_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// countingLink leads to one other datacenter, and counts the exchanges of promotions.
type countingLink struct {
	to        *server.Server
	delay     time.Duration
	exchanges atomic.Int64
}

func (l *countingLink) Call(ctx context.Context, method string, in, out any) error {
	if method == rpc.PromotionExchange.Name {
		l.exchanges.Add(1)
		time.Sleep(l.delay)
	}
	return l.to.Call(ctx, method, in, out)
}

// promotionPair is the primary dc1 and its secondary dc2, without ACLs.
type promotionPair struct {
	one, two     *server.Server
	toOne, toTwo countingLink
}

// newPromotionPair starts no duties. The secondary also knows the given servers.
func newPromotionPair(t *testing.T, more ...backend.RemoteServer) *promotionPair {
	p := new(promotionPair)
	open := func(own, other string, link *countingLink, more ...backend.RemoteServer) *server.Server {
		s, _ := servertest.OpenAs(t, true, 5*time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, c.DataDir = own, "dc1", t.TempDir()
			d.Remote, d.Datacenters = link, servertest.ThreeDatacenters{}
			d.RemoteServers = func() []backend.RemoteServer {
				return append([]backend.RemoteServer{{ID: other, Name: "s." + other, Datacenter: other, Level: capability.Federation}}, more...)
			}
		})
		return s
	}
	p.one, p.two = open("dc1", "dc2", &p.toTwo), open("dc2", "dc1", &p.toOne, more...)
	p.toOne.to, p.toTwo.to = p.one, p.two
	return p
}

func TestPromotionsAreRarelyExchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotionPair(t)
		servertest.Background(t, p.one.RunWithPrimary, p.one.Replicator.SpreadPromotions, p.two.RunWithPrimary, p.two.Replicator.SpreadPromotions)
		time.Sleep(5 * time.Second)
		if out := servertest.Do(t, p.two, rpc.Promote, &rpc.PromoteRequest{}); !out.Promoted || !out.Handover || p.one.Primary() != "dc2" {
			t.Fatalf("Promote = %+v, want a handover after which dc1 knows dc2 as the primary", out)
		}
		time.Sleep(time.Minute)
		before := p.toOne.exchanges.Load() + p.toTwo.exchanges.Load()
		time.Sleep(10 * time.Minute)
		if n := p.toOne.exchanges.Load() + p.toTwo.exchanges.Load() - before; n < 1 || n > 4 {
			t.Errorf("%d exchanges in ten idle minutes", n)
		}
	})
}

func TestStartedPrimaryAsksBeforeItWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotionPair(t)
		servertest.Background(t, p.two.RunWithPrimary)
		time.Sleep(time.Second)
		consistent := &rpc.PrimaryRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Consistent}}
		data := servertest.Do(t, p.one, rpc.StatusPrimary, consistent).DataID
		cluster := servertest.Do(t, p.two, rpc.StatusPrimary, consistent).DataCluster
		promoted := promotion.History{{Generation: 1, Datacenter: "dc2", Replaces: []string{"dc1"}, DataID: data, Cluster: cluster}}
		servertest.Do(t, p.two, rpc.PromotionExchange, &rpc.ExchangeRequest{History: promoted})
		p.toTwo.delay = time.Second
		servertest.Background(t, p.one.RunWithPrimary, p.one.Replicator.SpreadPromotions)
		servertest.Do(t, p.one, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, keptEntry)})
		if got := servertest.Do(t, p.two, rpc.ConfigList, &rpc.ConfigListRequest{}).Entries; len(got) != 1 {
			t.Errorf("the write has not gone to the new primary, which has %v", got)
		}
	})
}

func TestMalformedPromotionIsRefused(t *testing.T) {
	s, _ := servertest.Open(t, true, time.Second)
	good := promotion.Promotion{Generation: 1, Datacenter: "dc2", Replaces: []string{"dc1"}}
	with := func(change func(*promotion.Promotion)) promotion.History {
		p := good
		change(&p)
		return promotion.History{p}
	}
	for name, h := range map[string]promotion.History{
		"dry run":       with(func(p *promotion.Promotion) { p.Trial = true }),
		"no generation": with(func(p *promotion.Promotion) { p.Generation = 0 }),
		"no name":       with(func(p *promotion.Promotion) { p.Datacenter = "" }),
		"line break":    with(func(p *promotion.Promotion) { p.Datacenter = "dc\n2" }),
		"long proof":    with(func(p *promotion.Promotion) { p.Proof = make([]byte, 1000) }),
		"twice":         {good, good},
	} {
		if _, err := rpc.Call(t.Context(), s, rpc.PromotionExchange, &rpc.ExchangeRequest{History: h}); !errors.Is(err, fault.Invalid) {
			t.Errorf("%s: PromotionExchange = %v, want an Invalid error", name, err)
		}
	}
}
