package configops_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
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

func TestPolicyWaitsForUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := backend.Config{Datacenter: "dc1"}
		for _, text := range []string{
			`{"Kind":"traffic-policy","Name":"a","Split":[{"Weight":1,"Service":"b"}]}`,
			`{"Kind":"traffic-policy","Name":"b","Split":[{"Weight":1,"Service":"a"}]}`, `{"Kind":"mesh","Name":"mesh"}`,
		} {
			cfg.ConfigEntries = append(cfg.ConfigEntries, servertest.Entry(t, text))
		}
		s, st, upgrade := servertest.BesideOldServer(t, cfg, server.Deps{})
		servertest.Background(t, s.Entries.BootstrapConfig)
		write := &rpc.ConfigApplyRequest{Put: servertest.Entry(t, webPolicy)}
		_, err := rpc.Call(t.Context(), s, rpc.ConfigApply, write)
		if !errors.Is(err, fault.Conflict) || !strings.Contains(err.Error(), "upgrade all servers first") {
			t.Errorf("beside an old server: %v", err)
		}
		time.Sleep(3 * time.Second)
		if got := fmt.Sprint(stored(st)); got != "[mesh/mesh]" {
			t.Errorf("before the upgrade: %s", got)
		}
		upgrade()
		servertest.Do(t, s, rpc.ConfigApply, write)
		time.Sleep(3 * time.Second)
		if got := fmt.Sprint(stored(st)); got != "[mesh/mesh traffic-policy/a traffic-policy/web]" {
			t.Errorf("after the upgrade: %s", got)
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
		s, st, upgrade := servertest.BesideOldServer(t, backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}, server.Deps{Remote: primary})
		servertest.Background(t, s.Replicator.Replicate)
		time.Sleep(time.Minute)
		if got, status := fmt.Sprint(stored(st)), s.Replicator.Replications(); got != "[mesh/mesh]" || !strings.Contains(status[0].Error, "upgrade all servers") {
			t.Errorf("before the upgrade: %s, %+v", got, status)
		}
		upgrade()
		time.Sleep(time.Minute)
		policy := func(st *store.Store) *configentry.Entry {
			return st.State().ConfigEntries().Set().Get(configentry.KindTrafficPolicy, "web")
		}
		if !policy(original).Same(policy(st)) {
			t.Errorf("after the upgrade: %+v", policy(st))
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

func TestEverywhereWaitsForUpgrade(t *testing.T) {
	const policy = `{"Kind":"traffic-policy","Name":"*","Failover":["dc2"],"Everywhere":true}`
	wantRefusal := func(t *testing.T, s rpc.Caller, text string, kind fault.Kind, want string) {
		t.Helper()
		_, err := rpc.Call(t.Context(), s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
		if !errors.Is(err, kind) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		var remote atomic.Int64
		remote.Store(int64(capability.Zones))
		primary, original, upgrade := servertest.BesideServerOf(t, capability.Zones, backend.Config{Datacenter: "dc1"}, server.Deps{
			Remote: new(servertest.ZoneLink), Datacenters: servertest.ThreeDatacenters{},
			RemoteServers: func() []backend.RemoteServer {
				return []backend.RemoteServer{{Name: "s.dc2", Datacenter: "dc2", Level: capability.Level(remote.Load())}}
			},
		})
		wantRefusal(t, primary, policy, fault.Conflict, "server old runs an earlier release")
		upgrade()
		wantRefusal(t, primary, policy, fault.Conflict, "upgrade s.dc2 first")
		remote.Store(int64(capability.Latest))
		wantRefusal(t, primary, strings.Replace(policy, "*", "web", 1), fault.Invalid, `only in the policy "*"`)
		servertest.Do(t, primary, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, policy)})

		s, st, upgrade := servertest.BesideServerOf(t, capability.Zones, backend.Config{Datacenter: "dc3", PrimaryDatacenter: "dc1"}, server.Deps{Remote: primary})
		servertest.Background(t, s.Replicator.Replicate)
		copied := func(st *store.Store) *configentry.Entry {
			return st.State().ConfigEntries().Set().Get(configentry.KindTrafficPolicy, "*")
		}
		if time.Sleep(time.Minute); copied(st) != nil || s.Replicator.Replications()[0].Current {
			t.Errorf("a datacenter that has joined with an old server has %+v", copied(st))
		}
		upgrade()
		if time.Sleep(time.Minute); !copied(original).Same(copied(st)) {
			t.Errorf("after its upgrade it has %+v", copied(st))
		}
	})
}

// release3 is a server that decodes a write of a config entry without the fields of later releases.
type release3 struct{ rpc.Caller }

func (r release3) Call(ctx context.Context, method string, in, out any) error {
	if write, ok := in.(*rpc.ConfigApplyRequest); ok {
		old := *write
		old.Newer = nil
		in = &old
	}
	return r.Caller.Call(ctx, method, in, out)
}

func TestOldPrimaryDoesNotDropEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, st := servertest.Open(t, true, time.Second)
		s, _, _ := servertest.BesideServerOf(t, capability.Latest, backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"},
			server.Deps{Remote: release3{primary}})
		in := &rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"*","Failover":["dc2"],"Everywhere":true}`)}
		_, err := rpc.Call(t.Context(), s, rpc.ConfigApply, in)
		if !strings.Contains(fmt.Sprint(configentry.ExplainOldServer(err)), "before 0.5.0") || stored(st) != nil {
			t.Errorf("got %v, and the primary has %v", err, stored(st))
		}
		if servertest.Do(t, primary, rpc.ConfigApply, in.Guarded()); st.State().Snapshot().Level() != capability.Continuity {
			t.Error("this release does not take the guarded request")
		}
	})
}

func TestClientNetworksNeedAllServers(t *testing.T) {
	for _, level := range []capability.Level{capability.Zones, capability.Continuity} {
		synctest.Test(t, func(t *testing.T) {
			s, st, _ := servertest.BesideServerOf(t, level, backend.Config{Datacenter: "dc1"}, server.Deps{})
			e := servertest.Entry(t, `{"Kind":"client-networks","Name":"global","Networks":[{"CIDR":"10.2.0.0/16","WAN":true}]}`)
			_, err := rpc.Call(t.Context(), s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e})
			refused := strings.Contains(fmt.Sprint(err), "need release 0.4.0")
			if written := st.State().Snapshot().Level() == capability.Continuity; refused == written || refused != (level == capability.Zones) {
				t.Errorf("level %d: %v", level, err)
			}
		})
	}
}
