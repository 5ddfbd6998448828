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
	"consul.internal/store/fsm"
	"consul.internal/test/harness"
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

// storeWaiting stores the entries without Active, as the data of release 0.2.0 has them.
func storeWaiting(t *testing.T, st *store.Store) {
	for _, text := range []string{httpForAll, webSplitter, webBalancer} {
		e := servertest.Entry(t, text)
		harness.Must(t, e.Prepare())
		harness.Good(store.ChangeConfig(t.Context(), st, &fsm.ChangeConfig{Put: e}))(t)
	}
}

func writeAll(t *testing.T, s rpc.Caller) {
	for _, text := range []string{httpForAll, webSplitter, webBalancer} {
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
	}
}

func TestEntriesActOnceWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := backend.Config{Datacenter: "dc1", ConfigEntries: []*configentry.Entry{servertest.Entry(t, webBalancer)}}
		s, st := servertest.OpenConfigured(t, cfg, server.Deps{})
		storeWaiting(t, st)
		s.Entries.BootstrapConfig(t.Context())
		if got := routing(st); got != noRouting {
			t.Errorf("the upgrade has started %s", got)
		}
		writeAll(t, s)
		if got := routing(st); got != allRouting {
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
		if err := r.Caller.Call(ctx, method, in, out); !ok || !r.on.Load() {
			return err
		}
		*out.(*rpc.ConfigEntriesReply) = rpc.ConfigEntriesReply{} // the relay was replaced during a blocking query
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
		primary, _ := servertest.Open(t, true, time.Second)
		relay := &oldRelay{Caller: primary}
		s, st := servertest.OpenConfigured(t, backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}, server.Deps{Remote: relay})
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
		primary, original := servertest.Open(t, true, time.Second)
		s, st := servertest.OpenConfigured(t, backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}, server.Deps{Remote: primary})
		servertest.Background(t, s.Replicator.Replicate)
		expect := func(when, want string) {
			time.Sleep(31 * time.Second) // a refused copy is retried after up to 30 s
			if routing(st) != want || len(stored(st)) != 3 {
				t.Errorf("%s: %s in %s, want %s", when, routing(st), stored(st), want)
			}
		}
		storeWaiting(t, original)
		expect("stored earlier", noRouting)
		writeAll(t, primary)
		expect("written again", allRouting)
	})
}
