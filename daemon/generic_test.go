package daemon_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"consul.internal/test/notes"
)

// TestGenericKind brings a kind to one datacenter after the other, uses it, promotes, and migrates. The simulation has the faults
// and the partial restore.
func TestGenericKind(t *testing.T) {
	withPromotable(t, "1s1 2s1 2c1", promotable, func(s *sites) {
		apis := map[string]http.Handler{}
		want := func(key, request, body string, code int, text string) {
			s.t.Helper()
			if apis[key] == nil {
				_, api, err := s.nodes[key].d.Unbound(s.t.Context())
				mustSucceed(s.t, err)
				apis[key] = api
			}
			method, path, _ := strings.Cut(request, " ")
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(s.t.Context(), method, "http://localhost/v1/"+path, strings.NewReader(body))
			r.Header.Set("X-Consul-Token", rootToken)
			if apis[key].ServeHTTP(w, r); w.Code != code || !strings.Contains(w.Body.String(), text) {
				s.t.Errorf("%s at %s: %d %s, want %d %s", request, key, w.Code, w.Body, code, text)
			}
			time.Sleep(time.Second) // for the replication
		}
		upgrade := func(key string) {
			mustSucceed(s.t, s.stop(s.nodes[key]), s.start(s.nodes[key]))
			time.Sleep(20 * time.Second)
		}
		s.kinds = notes.Kinds()
		upgrade("2s1")
		upgrade("2c1")
		want("2c1", "PUT test-notes/a", `{"Text": "one"}`, 404, "upgrade all servers")
		want("2c1", "GET operator/federation/status", "", 200, `"Problems":[]`)
		upgrade("1s1")

		want("2c1", "PUT test-notes/a?cas=0", `{"text": "one"}`, 200, "true")
		want("2c1", "PUT test-notes/a?cas=0", `{"Text": "two"}`, 200, "false")
		want("2c1", "PUT test-notes/b", `{"Text": "two"}`, 200, "true")
		want("2c1", "PUT test-notes/b", `{}`, 400, "Text is required")
		want("2c1", "PUT test-secrets/c", `{"Text": "three"}`, 200, "true")
		want("2c1", "GET test-notes/b", "", 200, `{"Name":"b","Value":{"Text":"two"},"CreateIndex":`)
		want("1s1", "GET test-secrets", "", 200, "[]")

		s.promoteWith("2s1", rootToken)
		time.Sleep(10 * time.Second)
		want("1s1", "DELETE test-notes/b", "", 200, "true")
		want("1s1", "GET test-notes/b", "", 404, "does not exist")

		s.migrateToNewCluster("2s1")
		want("9s1", "GET test-notes", "", 200, `[{"Name":"a","Value":{"Text":"one"}`)
		want("9s1", "GET test-secrets/c", "", 200, "three")
	})
}
