package server_test

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestRenamedDatacenter checks that all nodes get the new name and keep the rest, and that the leader warns once.
func TestRenamedDatacenter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		former, st := servertest.Open(t, true, time.Second)
		const nodes = kv.MaxOps + 1
		for n := range nodes {
			in := servertest.Register("web", 80)
			in.Node.Name = "n" + strconv.Itoa(n)
			servertest.Do(t, former, rpc.CatalogRegister, in)
		}
		core, logs := observer.New(zap.WarnLevel)
		cfg := backend.Config{Datacenter: "east", RPCHoldTimeout: time.Second, MaxQueryTime: time.Minute}
		renamed := server.New(cfg, servertest.Deps(st, zap.New(core)))
		renamed.AdoptNodes(t.Context())
		index := st.Index()
		renamed.AdoptNodes(t.Context())
		if lines := logs.All(); len(lines) != 1 || lines[0].ContextMap()["former"] != "dc1" || st.Index() != index {
			t.Errorf("two leaders have logged %v, and the second has written %d entries", lines, st.Index()-index)
		}
		_, all := st.State().CatalogService(nil, "web", false)
		if len(all) != nodes {
			t.Fatalf("%d instances are left", len(all))
		}
		for _, i := range all {
			if i.Node.Datacenter != "east" || i.Node.Meta["os"] != "linux" {
				t.Fatalf("a node after the renaming: %+v", i.Node)
			}
		}
	})
}

// TestRestoreAfterRenaming checks that the nodes of an older archive get the new name under the same leader.
func TestRestoreAfterRenaming(t *testing.T) {
	former, st := servertest.Open(t, true, time.Second)
	servertest.Do(t, former, rpc.CatalogRegister, servertest.Register("web", 80))
	var archive bytes.Buffer
	if err := st.Save(t.Context(), func(uint64) (io.Writer, error) { return &archive, nil }); err != nil {
		t.Fatal(err)
	}
	cfg := backend.Config{Datacenter: "east", RPCHoldTimeout: time.Minute, MaxQueryTime: time.Minute}
	renamed := server.New(cfg, servertest.Deps(st, zap.NewNop()))
	near, far := rpc.Pipe(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { far.End(renamed.ServeStream(t.Context(), rpc.SnapshotRestore.Name, far)) })
	whole := &rpc.SnapshotRequest{SnapshotPiece: rpc.SnapshotPiece{Data: archive.Bytes(), End: true}}
	if err := errors.Join(near.Send(&rpc.SnapshotRequest{}), near.Send(whole), near.Recv(new(rpc.SnapshotPiece))); err != nil {
		t.Fatal(err)
	}
	if _, nodes := st.State().Nodes(nil); len(nodes) != 1 || nodes[0].Datacenter != "east" {
		t.Errorf("the nodes after the restore: %+v", nodes)
	}
}
