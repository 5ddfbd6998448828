package server_test

import (
	"errors"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
	"consul.internal/test/stubs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// TestNoStaleReadsBeforeRestore checks that a server does not answer from its empty state while
// another one is about to bootstrap from an archive. "Query not found" would become NXDOMAIN.
func TestNoStaleReadsBeforeRestore(t *testing.T) {
	for restore, want := range map[bool]fault.Kind{true: fault.NoLeader, false: fault.NotFound} {
		cfg := store.DefaultConfig()
		cfg.NodeID = "a"
		_, wire := raft.NewInmemTransport("")
		st, err := store.New(cfg, stubs.Store(cfg, store.Deps{Logger: zap.NewNop(), Transport: wire, Pool: func() []store.Candidate {
			return []store.Candidate{{ID: "b", Status: "alive", Restore: restore}}
		}}))
		if err != nil {
			t.Fatal(err)
		}
		s := server.New(backend.Config{Datacenter: "dc1", RPCHoldTimeout: time.Hour}, servertest.Deps(st, zap.NewNop()))
		_, err = rpc.Call(t.Context(), s, rpc.QueryExecute, &rpc.QueryExecuteRequest{Query: "q", ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale}})
		if !errors.Is(err, want) {
			t.Errorf("restore %v: %v", restore, err)
		}
		_, err = rpc.Call(t.Context(), s, rpc.QueryExecute, &rpc.QueryExecuteRequest{
			Query: "q", Brief: true, ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale},
		})
		if !errors.Is(err, fault.NoLeader) { // even before the server has heard of the archive
			t.Errorf("restore %v, for DNS: %v", restore, err)
		}
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	}
}
