package configops_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
)

const (
	httpForAll  = `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"},"PrioritizeByLocality":{"Mode":"failover"}}`
	webSplitter = `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"Service":"next"}]}`
	webBalancer = `{"Kind":"service-resolver","Name":"web","LoadBalancer":{"Policy":"least_request"}}`

	noRouting  = "<nil>"
	allRouting = "&{[{10000 {next  }}] true least connections}"
)

func routing(st *store.Store) string {
	return fmt.Sprint(configentry.RoutingOf(st.State().ConfigEntries().Set().Get, "web"))
}

func TestEntriesActOnceWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := backend.Config{Datacenter: "dc1", ConfigEntries: []*configentry.Entry{servertest.Entry(t, webBalancer)}}
		s, st, upgrade := servertest.BesideOldServer(t, cfg, server.Deps{})
		tcp := &rpc.ConfigApplyRequest{Put: servertest.Entry(t, strings.Replace(webSplitter, "web", "db", 1))}
		if _, err := rpc.Call(t.Context(), s, rpc.ConfigApply, tcp); err == nil {
			t.Error("a splitter for TCP is taken beside a server that refuses it")
		}
		writeAll := func(waits bool) {
			for _, text := range []string{httpForAll, webSplitter, webBalancer} {
				e := servertest.Entry(t, text)
				e.Active = waits // the client has no say
				warnings := fmt.Sprint(servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e}).Warnings)
				if strings.Contains(warnings, "write it again") != waits {
					t.Errorf("applying %s warned %s, want advice to write it again: %t", text, warnings, waits)
				}
			}
		}
		writeAll(true)
		upgrade()
		s.Entries.BootstrapConfig(t.Context())
		if got := routing(st); got != noRouting || st.State().HasPolicies() {
			t.Errorf("the upgrade has started %s", got)
		}
		writeAll(false)
		if got := routing(st); got != allRouting || !st.State().HasPolicies() {
			t.Errorf("after the same entries were written again: %s", got)
		}
	})
}

// oldRelay forwards calls as release 0.2.0 does while it is on: without the fields that it does not know.
type oldRelay struct {
	rpc.Caller
	on atomic.Bool
}

func (r *oldRelay) Call(ctx context.Context, method string, in, out any) error {
	list, ok := in.(*rpc.ConfigListRequest)
	if !ok || !r.on.Load() {
		return r.Caller.Call(ctx, method, in, out)
	}
	old := &rpc.ConfigListRequest{ReadOptions: list.ReadOptions}
	old.DataID = ""
	err := r.Caller.Call(ctx, method, old, out)
	entries := out.(*rpc.ConfigEntriesReply).Entries
	for n, e := range entries {
		entries[n] = new(*e)
		entries[n].Active = false
	}
	return err
}

func TestReplicationThroughAnOldServerLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, _, upgradePrimary := servertest.BesideOldServer(t, backend.Config{Datacenter: "dc1"}, server.Deps{})
		relay := &oldRelay{Caller: primary}
		s, st, upgrade := servertest.BesideOldServer(t, backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}, server.Deps{Remote: relay})
		upgradePrimary()
		upgrade()
		servertest.Background(t, s.Replicator.Replicate)
		has := func(want int, written ...string) {
			t.Helper()
			for _, text := range written {
				servertest.Do(t, primary, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
				time.Sleep(time.Second)
			}
			time.Sleep(10 * time.Second)
			if len(stored(st)) != want || routing(st) != allRouting {
				t.Errorf("want %d entries: %s in %s", want, routing(st), stored(st))
			}
		}
		has(4, httpForAll, webSplitter, webBalancer, `{"Kind":"traffic-policy","Name":"a","Sticky":true}`)
		relay.on.Store(true)
		has(4, `{"Kind":"service-defaults","Name":"a"}`, `{"Kind":"service-defaults","Name":"b"}`, `{"Kind":"traffic-policy","Name":"b","Sticky":true}`)
		if got := s.Replicator.Replications()[0].Error; !strings.Contains(got, "through the intermediate releases") {
			t.Errorf("replication reports %q, want the advice to upgrade", got)
		}
		relay.on.Store(false)
		time.Sleep(time.Minute)
		has(7)
	})
}

func TestReplicationKeepsEntriesWaitingOrActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, _, upgradePrimary := servertest.BesideOldServer(t, backend.Config{Datacenter: "dc1"}, server.Deps{})
		writeAll := func() {
			for _, text := range []string{httpForAll, webSplitter, webBalancer} {
				servertest.Do(t, primary, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
			}
		}
		secondary := func(dc string) (*store.Store, func()) {
			s, st, upgrade := servertest.BesideOldServer(t, backend.Config{Datacenter: dc, PrimaryDatacenter: "dc1"}, server.Deps{Remote: primary})
			servertest.Background(t, s.Replicator.Replicate)
			return st, upgrade
		}
		early, upgradeEarly := secondary("dc2")
		late, upgradeLate := secondary("dc3")
		expect := func(when, ofEarly, ofLate string) {
			time.Sleep(31 * time.Second) // a refused copy is retried after up to 30 s
			if routing(early) != ofEarly || routing(late) != ofLate || len(stored(early))+len(stored(late)) != 6 {
				t.Errorf("%s: %s in %s, and %s in %s", when, routing(early), stored(early), routing(late), stored(late))
			}
		}
		upgradeEarly()
		writeAll()
		upgradePrimary()
		expect("stored earlier", noRouting, noRouting)
		writeAll()
		expect("written again", allRouting, noRouting)
		upgradeLate()
		expect("all upgraded", allRouting, allRouting)
	})
}
