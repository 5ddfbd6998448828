package zoneops_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
)

// pausedWrite begins a write to the zone corp.consul, and stops it while the leader computes it. The result continues it.
func pausedWrite(t *testing.T, lines ...string) (*server.Server, *store.Store, func() (*rpc.ZoneApplyReply, error)) {
	pool := &pausingPool{resume: make(chan struct{})}
	s, st := servertest.OpenAs(t, true, time.Second, func(_ *backend.Config, d *server.Deps) { d.Datacenters = pool })
	servertest.Background(t, s.Replicator.SpreadPromotions) // until its first round, each write asks the pool before it takes a lock
	synctest.Wait()
	for _, zone := range []string{"corp.consul.", "other.example."} {
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true})
	}
	var wg sync.WaitGroup
	var out *rpc.ZoneApplyReply
	var err error
	pool.armed = true
	wg.Go(func() {
		out, err = rpc.Call(t.Context(), s, rpc.ZoneApply, servertest.ZoneWrite(t, "corp.consul.", lines...))
	})
	synctest.Wait()
	if pool.armed {
		t.Fatal("the write has not paused")
	}
	finish := func() (*rpc.ZoneApplyReply, error) {
		pool.once.Do(func() { close(pool.resume) })
		wg.Wait()
		return out, err
	}
	t.Cleanup(func() { _, _ = finish() })
	return s, st, finish
}

// pausingPool pauses the next caller once it is armed. The leader asks it about each name below the agent's domain.
type pausingPool struct {
	server.DatacenterPool
	armed  bool
	once   sync.Once
	resume chan struct{}
}

func (p *pausingPool) Roster() roster.List {
	if p.armed {
		p.armed = false
		<-p.resume
	}
	return roster.List{}
}

func TestOneZoneDoesNotHoldUpAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st, finish := pausedWrite(t, "set a.corp.consul A 10.0.0.1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		other, err := rpc.Call(ctx, s, rpc.ZoneApply, servertest.ZoneWrite(t, "", "set a.other.example A 10.0.0.2"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := rpc.Call(ctx, s, rpc.ZoneApply, servertest.ZoneWrite(t, "", "delete a.corp.consul")); !errors.Is(err, fault.Unavailable) {
			t.Errorf("a write to the same zone has not waited: %v", err)
		}
		out, err := finish()
		if _, z := st.State().Zone(nil, "corp.consul."); err != nil || z.Sum() != out.Zone.Sum || z.Records() != 1 {
			t.Fatalf("got %+v, %v", out, err)
		}
		if out.Zone.ModifyIndex <= other.Zone.ModifyIndex { // secondary datacenters list the zones above an index
			t.Errorf("the later write has the index %d, and the earlier one %d", out.Zone.ModifyIndex, other.Zone.ModifyIndex)
		}
	})
}

func TestOvertakenZoneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, st, finish := pausedWrite(t, "set a.corp.consul A 10.0.0.1")
		if err := st.JumpSerials(t.Context(), time.Now()); err != nil {
			t.Fatal(err)
		}
		_, jumped := st.State().Zone(nil, "corp.consul.")
		if out, err := finish(); err != nil || out.Zone.Serial != jumped.Serial+1 || out.Zone.Records != 1 {
			t.Errorf("after a jump to %d: %+v, %v", jumped.Serial, out, err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		_, st, finish := pausedWrite(t, "set a.corp.consul A 10.0.0.1")
		if _, err := st.DeleteZone(t.Context(), "corp.consul."); err != nil {
			t.Fatal(err)
		}
		if _, err := finish(); !errors.Is(err, fault.NotFound) {
			t.Errorf("after a deletion: %v", err)
		}
	})
}

// TestAliasesDoNotScanTheCatalog counts the bytes that a write allocates, before and after the catalog has grown.
func TestAliasesDoNotScanTheCatalog(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		cost := func(prefix, target string) uint64 {
			var lines []string
			for i := range 300 {
				lines = append(lines, fmt.Sprintf("set %s%d.corp.example ALIAS %s", prefix, i, target))
			}
			in := servertest.ZoneWrite(t, servertest.CorpZone, lines...)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			out := servertest.Do(t, s, rpc.ZoneApply, in)
			runtime.ReadMemStats(&after)
			if len(out.Warnings) > 0 {
				t.Error(out.Warnings)
			}
			return after.TotalAlloc - before.TotalAlloc
		}
		small := max(cost("a", "N1.node.consul"), cost("b", "Web.service.consul"))
		for i := range 1000 {
			in := servertest.Register("web", 80)
			in.Node.Name = fmt.Sprint("m", i)
			servertest.Do(t, s, rpc.CatalogRegister, in)
		}
		for _, target := range []string{"n1.node.consul", "web.service.consul"} {
			if large := cost(target[:1], target); large > 2*small {
				t.Errorf("%s: %d bytes with 1 node, and %d with 1,001", target, small, large)
			}
		}
	})
}
