package authz

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/store"
	"consul.internal/test/stubs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// TestNameFilterAwaitsData checks that an empty server of a secondary datacenter does not go by the primary's word. On fault.NoLeader, a
// server that repairs itself keeps the filter of its DNS token.
func TestNameFilterAwaitsData(t *testing.T) {
	for _, primarySays := range []error{acl.ErrNoToken(), fault.Newf(fault.NoRoute, "No path to datacenter")} {
		synctest.Test(t, func(t *testing.T) {
			cfg := store.DefaultConfig()
			cfg.NodeID = nodeID
			_, transport := raft.NewInmemTransport("127.0.0.1:8300")
			pool := func() []store.Candidate {
				return []store.Candidate{{ID: "peer", Status: "alive", ClusterID: "cluster"}}
			}
			st, err := store.New(cfg, stubs.Store(cfg, store.Deps{Logger: zap.NewNop(), Transport: transport, Pool: pool}))
			if err != nil {
				t.Fatal(err)
			}
			defer st.Close()
			if err := st.Open(t.Context()); err != nil {
				t.Fatal(err)
			}
			primary, err := acl.NewResolver(acl.ResolverConfig{}, func(context.Context, string) (*acl.Resolution, error) { return nil, primarySays })
			if err != nil {
				t.Fatal(err)
			}
			defer primary.Close()
			r := New(Config{Enabled: true, Datacenter: "dc2", IsPrimary: func() bool { return false }}, st, primary)
			if _, err := r.NameFilter(t.Context(), "secret"); !errors.Is(err, fault.NoLeader) {
				t.Errorf("the primary says %q: got %v, want the kind %v", primarySays, err, fault.NoLeader)
			}
			if _, err := r.Authenticate(t.Context(), "secret"); errors.Is(err, fault.UnknownToken) {
				t.Errorf("the primary says %q: Authenticate = %v, want no refusal of the token", primarySays, err)
			}
		})
	}
}
