package server_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/store"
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
		cfg := server.Config{Datacenter: "dc1", ConfigEntries: []*configentry.Entry{entry(t, webBalancer)}}
		s, st, upgrade := besideOldServer(t, cfg, server.Deps{})
		tcp := &rpc.ConfigApplyRequest{Put: entry(t, strings.Replace(webSplitter, "web", "db", 1))}
		if _, err := rpc.Call(t.Context(), s, rpc.ConfigApply, tcp); err == nil {
			t.Error("a splitter for TCP is taken beside a server that refuses it")
		}
		writeAll := func(waits bool) {
			for _, text := range []string{httpForAll, webSplitter, webBalancer} {
				e := entry(t, text)
				e.Active = waits // the client has no say
				warnings := fmt.Sprint(do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e}).Warnings)
				if strings.Contains(warnings, "write it again") != waits {
					t.Errorf("%s: %s", text, warnings)
				}
			}
		}
		writeAll(true)
		upgrade()
		s.BootstrapConfig(t.Context())
		if got := routing(st); got != noRouting || st.State().HasPolicies() {
			t.Errorf("the upgrade has started %s", got)
		}
		writeAll(false)
		if got := routing(st); got != allRouting || !st.State().HasPolicies() {
			t.Errorf("after the same entries were written again: %s", got)
		}
	})
}

func TestReplicationKeepsEntriesWaitingOrActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, _, upgradePrimary := besideOldServer(t, server.Config{Datacenter: "dc1"}, server.Deps{})
		writeAll := func() {
			for _, text := range []string{httpForAll, webSplitter, webBalancer} {
				do(t, primary, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: entry(t, text)})
			}
		}
		secondary := func(dc string) (*store.Store, func()) {
			s, st, upgrade := besideOldServer(t, server.Config{Datacenter: dc, PrimaryDatacenter: "dc1"}, server.Deps{Remote: primary})
			background(t, s.ReplicateConfig)
			return st, upgrade
		}
		early, upgradeEarly := secondary("dc2")
		late, upgradeLate := secondary("dc3")
		expect := func(when, ofEarly, ofLate string) {
			time.Sleep(10 * time.Second)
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
