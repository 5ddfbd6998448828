package configops_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
)

const webPolicy = `{"Kind":"traffic-policy","Name":"web","Weighted":false,"Failover":[],"Warmup":"30s"}`

func stored(st *store.Store) (names []string) {
	_, all := st.State().ConfigEntries().List(nil, "")
	for _, e := range all {
		names = append(names, e.Kind+"/"+e.Name)
	}
	return names
}

func TestBootstrapSkipsLoopingPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := backend.Config{Datacenter: "dc1"}
		for _, text := range []string{
			`{"Kind":"traffic-policy","Name":"a","Split":[{"Weight":1,"Service":"b"}]}`,
			`{"Kind":"traffic-policy","Name":"b","Split":[{"Weight":1,"Service":"a"}]}`, `{"Kind":"mesh","Name":"mesh"}`,
		} {
			cfg.ConfigEntries = append(cfg.ConfigEntries, servertest.Entry(t, text))
		}
		s, st := servertest.OpenConfigured(t, cfg, server.Deps{})
		s.Entries.BootstrapConfig(t.Context())
		if got, want := fmt.Sprint(stored(st)), "[mesh/mesh traffic-policy/a]"; got != want {
			t.Errorf("the entries are %s, want %s", got, want)
		}
	})
}

func TestPolicyReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, original := servertest.Open(t, true, time.Second)
		for _, text := range []string{webPolicy, `{"Kind":"mesh"}`} {
			servertest.Do(t, primary, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
		}
		old := &rpc.ConfigListRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{DataID: original.State().Cluster().ID}}, WithPolicies: true}
		if _, err := rpc.Call(t.Context(), primary, rpc.ConfigList, old); !strings.Contains(fmt.Sprint(err), "through the intermediate releases") {
			t.Errorf("a secondary of release 0.3.0 gets %v, want the advice to upgrade", err)
		}
		s, st := servertest.OpenConfigured(t, backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}, server.Deps{Remote: primary})
		servertest.Background(t, s.Replicator.Replicate)
		time.Sleep(time.Minute)
		policy := func(st *store.Store) *configentry.Entry {
			return st.State().ConfigEntries().Set().Get(configentry.KindTrafficPolicy, "web")
		}
		if !policy(original).Same(policy(st)) {
			t.Errorf("the copy is %+v", policy(st))
		}
		servertest.Do(t, primary, rpc.ConfigApply, &rpc.ConfigApplyRequest{Kind: configentry.KindTrafficPolicy, Name: "web"})
		time.Sleep(time.Second)
		if policy(st) != nil {
			t.Error("the copy outlives the policy")
		}
	})
}

func TestLeaderStampsInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.Open(t, true, time.Second)
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, webPolicy)})
		for service, want := range map[string]int64{"web": time.Now().UnixMilli(), "db": 0} {
			servertest.Do(t, s, rpc.CatalogRegister, servertest.Register(service, 80))
			if _, list := st.State().ServiceInstances(nil, service, false); list[0].HealthySince != want {
				t.Errorf("%s has the stamp %d, want %d", service, list[0].HealthySince, want)
			}
		}
	})
}

func TestWarningsOfLegs(t *testing.T) {
	s, st := servertest.Open(t, true, time.Second)
	servertest.Do(t, s, rpc.CatalogRegister, servertest.Register("api", 80))
	servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"service-resolver","Name":"web","Subsets":{"v1":{}}}`)})
	got := servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"web","Split":[
		{"Weight":1,"ServiceSubset":"v1"},{"Weight":0,"Service":"API"},{"Weight":1,"Service":"wbe"}]}`)}).Warnings
	if len(got) != 1 || !strings.Contains(fmt.Sprint(got), `"wbe" has no instance`) {
		t.Errorf("after the write: %q", got)
	}
	if got := st.State().ConfigEntries().Set().Get(configentry.KindTrafficPolicy, "web").Warnings(nil); got != nil {
		t.Errorf("the stored entry has lost its weight of 0: %q", got)
	}
	got = servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Kind: configentry.KindServiceResolver, Name: "web"}).Warnings
	if len(got) != 1 || !strings.Contains(fmt.Sprint(got), `has no subset "v1"`) {
		t.Errorf("after the deletion: %q", got)
	}
}

func TestEverywhereNeedsTheDefaultPolicy(t *testing.T) {
	s, _ := servertest.Open(t, true, time.Minute)
	e := servertest.Entry(t, `{"Kind":"traffic-policy","Name":"web","Failover":["dc2"],"Everywhere":true}`)
	servertest.Denied(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e}, fault.Invalid, `only in the policy "*"`)
}

// TestGuardedPolicies writes policies as release 0.8.0 does. Delete this when 0.8.0 is no longer supported.
func TestGuardedPolicies(t *testing.T) {
	s, st := servertest.Open(t, true, time.Minute)
	servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{
		Kind:  "traffic-policy with Everywhere",
		Newer: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"*","Failover":["dc2"],"Everywhere":true}`),
	})
	servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{
		Kind:      "traffic-policy with LastResortBelow",
		Threshold: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"web","LastResort":"critical","LastResortBelow":30}`),
	})
	entries := st.State().ConfigEntries().Set()
	if !entries.Get(configentry.KindTrafficPolicy, "*").Everywhere() || !entries.Get(configentry.KindTrafficPolicy, "web").HasThreshold() {
		t.Errorf("the entries are %s, want both policies with their fields", stored(st))
	}
}
