package daemon_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

// TestUndoInSecondary undoes at a secondary's client agent, first through the primary and then after a promotion.
func TestUndoInSecondary(t *testing.T) {
	withSites(t, "1s1 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *sites) {
		newest := func(via history.Via, warnings int) *rpc.UndoRequest {
			s.t.Helper()
			out := insist(s, "2c1", rpc.RevisionList, new(rpc.RevisionListRequest))
			if len(out.Entries) == 0 || out.Entries[0].Author.Via != via || len(out.Warnings) != warnings {
				s.t.Fatalf("got %+v, want a change by %s and %d warnings", out, via, warnings)
			}
			return &rpc.UndoRequest{ID: out.Entries[0].ID}
		}
		insist(s, "1s1", rpc.ConfigApply, s.defaults("web"))
		s.wantEntries("2s1", "web")
		insist(s, "2c1", rpc.RevisionGet, &rpc.RevisionGetRequest{ID: newest(history.ViaAPI, 0).ID})
		insist(s, "2c1", rpc.RevisionUndo, newest(history.ViaAPI, 0))
		s.wantEntries("1s1 2s1", "")

		s.down("1s1")
		copied := newest(history.ViaReplication, 1)
		servertest.Denied(s.t, s.nodes["2c1"].d.Caller(), rpc.RevisionUndo, copied, fault.Conflict, "has only a copy")
		s.promoteWith("2s1", "")
		insist(s, "2c1", rpc.RevisionUndo, newest(history.ViaReplication, 0))
		s.wantEntries("2s1", "web")
	})
}

func TestUndoRecordsInSecondary(t *testing.T) {
	withSites(t, "1s1 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *sites) {
		created := servertest.ZoneWrite(s.t, "z.example.", "set a.z.example A 10.0.0.1")
		created.Create = true
		insist(s, "2c1", rpc.ZoneApply, created)
		time.Sleep(1234 * time.Millisecond)
		synctest.Wait()
		since := time.Now().UnixMilli()
		insist(s, "2c1", rpc.ZoneApply, servertest.ZoneWrite(s.t, "z.example.", "delete a.z.example"))
		out := insist(s, "2c1", rpc.RevisionUndoRecords, &rpc.UndoRecordsRequest{Zone: "z.example.", Since: since})
		if out.Effect.Written != 1 || out.Effect.Since.UnixMilli() != since {
			s.t.Errorf("got %+v, want one record set written, and the time %d", out, since)
		}
	})
}

func TestPageUndoesRecord(t *testing.T) {
	n, _ := launchWithFile(t, "", "", "-dev")
	change := dnszone.Step{Verb: dnszone.VerbSet, Record: dnszone.Record{Name: "a.z", Type: dnszone.CNAME, Data: []string{"b.example"}}}
	var list []history.Entry
	_, created := n.client.Raw().Write("/v1/dns/zones/z", struct{}{}, nil, nil)
	_, written := n.client.Raw().Write("/v1/dns/records", dnszone.Batch{Changes: []dnszone.Step{change}}, nil, nil)
	_, listed := n.client.Raw().Query("/v1/history", &list, nil)
	if err := errors.Join(created, written, listed); err != nil {
		t.Fatal(err)
	}
	id := "/" + list[0].ID.String()
	for _, step := range []struct{ method, path, want string }{
		{"GET", "", "a.z CNAME"}, {"GET", id, "b.example. (TTL 60)"}, {"GET", id + "?undo", "Undo this change"},
		{"POST", id, "(an undo)"}, {"GET", id + "?undo", "has changed since"},
	} {
		r, _ := http.NewRequestWithContext(t.Context(), step.method, "http://"+n.addr+":8500/ui/dc1/changes"+step.path, nil)
		r.Close = true
		reply, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(reply.Body)
		if errors.Join(err, reply.Body.Close()) != nil || !strings.Contains(string(page), step.want) {
			t.Errorf("%+v: got %s", step, page)
		}
	}
}
