package clustercopy

import (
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
	if err == nil || Fatal(err) || strings.Contains(err.Error(), id) || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("error: %v", err)
	}
}
