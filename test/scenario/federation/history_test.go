package federation_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/servertest"
)

// TestUndoInSecondary undoes at a secondary's client agent, first through the primary and then after a promotion.
func TestUndoInSecondary(t *testing.T) {
	lab.WithSites(t, "1s1 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		newest := func(via history.Via, warnings int) *rpc.UndoRequest {
			s.T.Helper()
			out := lab.Insist(s, "2c1", rpc.RevisionList, new(rpc.RevisionListRequest))
			if len(out.Entries) == 0 || out.Entries[0].Author.Via != via || len(out.Warnings) != warnings {
				s.T.Fatalf("got %+v, want a change by %s and %d warnings", out, via, warnings)
			}
			return &rpc.UndoRequest{ID: out.Entries[0].ID}
		}
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("web"))
		wantEntries(s, "2s1", "web")
		lab.Insist(s, "2c1", rpc.RevisionGet, &rpc.RevisionGetRequest{ID: newest(history.ViaAPI, 0).ID})
		lab.Insist(s, "2c1", rpc.RevisionUndo, newest(history.ViaAPI, 0))
		wantEntries(s, "1s1 2s1", "")

		s.Down("1s1")
		copied := newest(history.ViaReplication, 1)
		servertest.Denied(s.T, s.Nodes["2c1"].Caller, rpc.RevisionUndo, copied, fault.Conflict, "has only a copy")
		s.PromoteWith("2s1", "")
		lab.Insist(s, "2c1", rpc.RevisionUndo, newest(history.ViaReplication, 0))
		wantEntries(s, "2s1", "web")
	})
}

func TestUndoRecordsInSecondary(t *testing.T) {
	lab.WithSites(t, "1s1 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		created := servertest.ZoneWrite(s.T, "z.example.", "set a.z.example A 10.0.0.1")
		created.Create = true
		lab.Insist(s, "2c1", rpc.ZoneApply, created)
		time.Sleep(1234 * time.Millisecond) // the time of the undo lies between the writes, and is no whole second
		synctest.Wait()
		since := time.Now().UnixMilli()
		lab.Insist(s, "2c1", rpc.ZoneApply, servertest.ZoneWrite(s.T, "z.example.", "delete a.z.example"))
		out := lab.Insist(s, "2c1", rpc.RevisionUndoRecords, &rpc.UndoRecordsRequest{Zone: "z.example.", Since: since})
		if out.Effect.Written != 1 || out.Effect.Since.UnixMilli() != since {
			s.T.Errorf("got %+v, want one record set written, and the time %d", out, since)
		}
	})
}
