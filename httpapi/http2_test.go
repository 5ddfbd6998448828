//go:build !go1.27

package httpapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestHTTP2ComesFromModule checks that the HTTPS port does not use the older copy of the HTTP/2 server in net/http.
func TestHTTP2ComesFromModule(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Writer", fmt.Sprintf("%T", w)) })
	secure, err := newTestServer(t, &fakeCaller{}, func(*Config) {}).newHTTPS(t.Context(), handler, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	secure.ConnState, secure.ConnContext = nil, nil // they need the server's own listener
	s := httptest.NewUnstartedServer(nil)
	s.Config, s.EnableHTTP2 = secure, true
	s.StartTLS()
	defer s.Close()
	resp, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, want := resp.Header.Get("Writer"), "*http2.responseWriter"; got != want {
		t.Errorf("the handler got a %s, want %s", got, want)
	}
}
