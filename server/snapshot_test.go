package server_test

import (
	"bytes"
	"testing"
	"time"

	"consul.internal/internal/snapfile"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

// TestSaveSendsIndexFirst checks that the first piece of an archive has its index, which the
// HTTP API needs for a header.
func TestSaveSendsIndexFirst(t *testing.T) {
	s, st := servertest.Open(t, true, time.Second)
	if _, err := rpc.Call(t.Context(), s, rpc.CatalogRegister, servertest.Register("web", 80)); err != nil {
		t.Fatal(err)
	}
	for _, stale := range []bool{false, true} {
		near, far := rpc.Pipe(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			far.End(s.ServeStream(t.Context(), rpc.SnapshotSave.Name, far))
		}()
		if err := near.Send(&rpc.SnapshotRequest{Stale: stale}); err != nil {
			t.Fatal(err)
		}
		var (
			archive bytes.Buffer
			first   rpc.ReadMeta
			p       rpc.SnapshotPiece
		)
		for n := 0; !p.End; n++ {
			p = rpc.SnapshotPiece{}
			if err := near.Recv(&p); err != nil {
				t.Fatal(err)
			}
			if n == 0 {
				first = p.ReadMeta
			} else if p.Index != 0 {
				t.Errorf("piece %d has the index %d again", n, p.Index)
			}
			archive.Write(p.Data)
		}
		<-ended
		meta, err := snapfile.Verify(&archive)
		if err != nil || meta.Index != first.Index || first.Index < st.State().Index() || !first.KnownLeader {
			t.Errorf("stale %v: the archive has index %d, told were %+v: %v", stale, meta.Index, first, err)
		}
	}
}
