package clustercopy

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/client/consulhttp"
)

// TestRestoreIntoOlderRelease uses the answer of release 0.2.0, which ignores ?restore.
func TestRestoreIntoOlderRelease(t *testing.T) {
	const id = "8bed2f3a-79e1-09ea-df51-6995f8e5308c"
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Cannot modify non-existent prepared query: '"+id+"'", http.StatusInternalServerError)
	}))
	defer s.Close()
	to := &Cluster{Client: &consulhttp.Client{URL: s.URL, Transport: s.Client().Transport}, Timeout: time.Minute}
	err := byID("queries", "/v1/query").put(t.Context(), to, &entry{id: id}, nil)
	if err == nil || Fatal(err) || strings.Contains(err.Error(), id) || !strings.Contains(err.Error(), "supported release") {
		t.Errorf("error: %v", err)
	}
}

func TestPlanSaysThatRightsReturn(t *testing.T) {
	for _, tt := range []struct {
		kind, saved string // the present entry lacks the saved field
		want        bool
	}{
		{"tokens", `{"Policies": [{"ID": "p"}]}`, true},
		{"tokens", `{"ServiceIdentities": [{"ServiceName": "web"}]}`, true},
		{"roles", `{"NodeIdentities": [{"NodeName": "a"}]}`, true},
		{"policies", `{"Rules": "acl = \"write\""}`, true},
		{"binding-rules", `{"BindName": "admin"}`, true},
		{"auth-methods", `{"Config": {"BoundAudiences": ["a"]}}`, true},
		{"tokens", `{"Description": "old"}`, false},
		{"config-entries", `{"Config": {"protocol": "http"}}`, false},
	} {
		archive := func(body string) *Archive {
			e := &entry{key: "a", id: "a"}
			if err := json.Unmarshal([]byte(body), &e.body); err != nil {
				t.Fatal(err)
			}
			return &Archive{entries: map[string][]*entry{tt.kind: {e}}}
		}
		r := Restore{Saved: archive(tt.saved), Present: archive("{}"), To: &Cluster{Client: &consulhttp.Client{Token: "other"}}}
		p, err := r.Compare(t.Context(), Kind{Name: tt.kind})
		if err != nil || p.Count(Update) != 1 {
			t.Fatalf("Compare(%s %s) = %v, %v, want one update", tt.kind, tt.saved, p, err)
		}
		if got := p.Changes[0].Detail; strings.Contains(got, "withdrawn") != tt.want {
			t.Errorf("the plan for %s %s says %q, want a note on withdrawn rights: %t", tt.kind, tt.saved, got, tt.want)
		}
	}
}
