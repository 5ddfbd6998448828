package api_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/test/lab"
)

func TestPageUndoesRecord(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		change := dnszone.Step{Verb: dnszone.VerbSet, Record: dnszone.Record{Name: "a.z", Type: dnszone.CNAME, Data: []string{"b.example"}}}
		var list []history.Entry
		_, created := n.Client.Raw().Write("/v1/dns/zones/z", struct{}{}, nil, nil)
		_, written := n.Client.Raw().Write("/v1/dns/records", dnszone.Batch{Changes: []dnszone.Step{change}}, nil, nil)
		_, listed := n.Client.Raw().Query("/v1/history", &list, nil)
		if err := errors.Join(created, written, listed); err != nil {
			t.Fatal(err)
		}
		id := "/" + list[0].ID.String()
		for _, step := range []struct{ method, path, want string }{
			{"GET", "", "a.z CNAME"}, {"GET", id, "b.example. (TTL 60)"}, {"GET", id + "?undo", "Undo this change"},
			{"POST", id, "(an undo)"}, {"GET", id + "?undo", "has changed since"},
		} {
			r, _ := http.NewRequestWithContext(t.Context(), step.method, lab.URL+"/ui/dc1/changes"+step.path, nil)
			reply, err := (&http.Client{Transport: n.API.Transport}).Do(r)
			if err != nil {
				t.Fatal(err)
			}
			page, err := io.ReadAll(reply.Body)
			if errors.Join(err, reply.Body.Close()) != nil || !strings.Contains(string(page), step.want) {
				t.Errorf("%+v: got %s", step, page)
			}
		}
	})
}
