package configops_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/capability"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
)

func writeThreshold(t *testing.T, s rpc.Caller, name, fields string) (*rpc.ConfigApplyReply, error) {
	e := servertest.Entry(t, fmt.Sprintf(`{"Kind":"traffic-policy","Name":%q,%s}`, name, fields))
	return rpc.Call(t.Context(), s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e})
}

func TestThresholdWaitsForUpgrade(t *testing.T) {
	const fields = `"Failover":["dc2"],"LastResort":"critical","LastResortBelow":30`
	synctest.Test(t, func(t *testing.T) {
		var remote atomic.Int64
		remote.Store(int64(capability.Continuity))
		primary, original, upgrade := servertest.BesideServerOf(t, capability.Continuity, backend.Config{Datacenter: "dc1"}, server.Deps{
			Remote: new(servertest.ZoneLink), Datacenters: servertest.ThreeDatacenters{},
			RemoteServers: func() []backend.RemoteServer {
				return []backend.RemoteServer{{Name: "s.dc2", Datacenter: "dc2", Level: capability.Level(remote.Load())}}
			},
		})
		wantRefusal := func(fields, want string) {
			t.Helper()
			if _, err := writeThreshold(t, primary, "web", fields); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want %q", fields, err, want)
			}
		}
		wantRefusal(fields, "need release 0.5.0 on all servers")
		wantRefusal(`"LastResortBelow":0`, "need release 0.5.0 on all servers")
		upgrade()
		wantRefusal(fields, "upgrade s.dc2 first")
		remote.Store(int64(capability.Latest))
		if _, err := writeThreshold(t, primary, "web", fields); err != nil || original.State().Snapshot().Level() != capability.Threshold {
			t.Fatalf("got %v, and a snapshot of level %d", err, original.State().Snapshot().Level())
		}

		s, st, upgrade := servertest.BesideServerOf(t, capability.Continuity, backend.Config{Datacenter: "dc3", PrimaryDatacenter: "dc1"},
			server.Deps{Remote: primary})
		servertest.Background(t, s.Replicator.Replicate)
		copied := func(st *store.Store) *configentry.Entry {
			return st.State().ConfigEntries().Set().Get(configentry.KindTrafficPolicy, "web")
		}
		if time.Sleep(time.Minute); copied(st) != nil || s.Replicator.Replications()[0].Current {
			t.Errorf("a datacenter that has joined with an old server has %+v", copied(st))
		}
		upgrade()
		if time.Sleep(time.Minute); !copied(st).HasThreshold() || !copied(original).Same(copied(st)) {
			t.Errorf("after its upgrade it has %+v", copied(st))
		}
	})
}

// release4 is a server that decodes a write of a config entry without the fields of later releases.
type release4 struct{ rpc.Caller }

func (r release4) Call(ctx context.Context, method string, in, out any) error {
	if write, ok := in.(*rpc.ConfigApplyRequest); ok {
		old := *write
		old.Threshold = nil
		in = &old
	}
	return r.Caller.Call(ctx, method, in, out)
}

func TestOldPrimaryDoesNotDropThreshold(t *testing.T) {
	const fields = `"Failover":["dc2"],"Everywhere":true,"LastResortBelow":30`
	synctest.Test(t, func(t *testing.T) {
		primary, st := servertest.Open(t, true, time.Second)
		cfg := backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}
		s, _, _ := servertest.BesideServerOf(t, capability.Latest, cfg, server.Deps{Remote: release4{primary}})
		_, err := writeThreshold(t, s, "*", fields)
		if !strings.Contains(fmt.Sprint(configentry.ExplainOldServer(err)), "before 0.5.0") || st.State().HasPolicies() {
			t.Errorf("got %v, want a refusal", err)
		}
		s, _, _ = servertest.BesideServerOf(t, capability.Latest, cfg, server.Deps{Remote: primary})
		if _, err := writeThreshold(t, s, "*", fields); err != nil || st.State().Snapshot().Level() != capability.Threshold {
			t.Errorf("this release does not take the guarded request: %v", err)
		}
	})
}

func TestThresholdNeedsLastResort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, time.Second)
		for _, step := range []struct {
			name, fields string
			warns        bool
		}{
			{"web", `"LastResortBelow":30`, true},
			{"web", `"LastResortBelow":0`, false},
			{"*", `"LastResortBelow":30`, true},
			{"*", `"LastResort":"critical"`, false},
			{"web", `"LastResortBelow":30`, false},
			{"web", `"LastResortBelow":30,"LastResort":""`, true},
		} {
			out, err := writeThreshold(t, s, step.name, step.fields)
			if err != nil || strings.Contains(fmt.Sprint(out.Warnings), "no effect without LastResort") != step.warns {
				t.Errorf("%+v: got %v, %v", step, out, err)
			}
		}
	})
}
