package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestVerbatimItems checks that handlers get items byte for byte. http.ServeMux would
// redirect to another key.
func TestVerbatimItems(t *testing.T) {
	mux := http.NewServeMux()
	got := ""
	items := map[string]http.Handler{}
	for _, path := range []string{"/v1/kv/", "/v1/agent/service/deregister/"} {
		items[path] = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = path + " " + r.PathValue("item") })
		mux.Handle(path+"{item...}", items[path])
	}
	for path, want := range map[string]string{
		"/v1/kv/a/b":              "/v1/kv/ a/b",
		"/v1/kv/a//b":             "/v1/kv/ a//b",
		"/v1/kv/a/../b":           "/v1/kv/ a/../b",
		"/v1/kv//lead":            "/v1/kv/ /lead",
		"/v1/kv/..":               "/v1/kv/ ..",
		"/v1/kv/./x":              "/v1/kv/ ./x",
		"/v1/kv/.hidden/x":        "/v1/kv/ .hidden/x",
		"/v1/kv/http://x/p%3Fq=1": "/v1/kv/ http://x/p?q=1",
		"/v1/agent/service/deregister/web_https://a.example":   "/v1/agent/service/deregister/ web_https://a.example",
		"/v1/agent/service/deregister/web_https:%2F%2Fa.ex/..": "/v1/agent/service/deregister/ web_https://a.ex/..",
	} {
		got = ""
		w := httptest.NewRecorder()
		verbatim(items, mux).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if got != want || w.Code != 200 {
			t.Errorf("%s: %q, status %d", path, got, w.Code)
		}
	}
	w := httptest.NewRecorder() // elsewhere all is as it was
	verbatim(items, mux).ServeHTTP(w, httptest.NewRequest("GET", "/v1/../v1/kv/a", nil))
	if w.Code == 200 {
		t.Error("a path above the item was cleaned and served")
	}
}
