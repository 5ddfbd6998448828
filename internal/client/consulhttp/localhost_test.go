package consulhttp

import (
	"context"
	"net"
	"net/http"
	"slices"
	"syscall"
	"testing"
)

func TestLocalhostIsDialedAtIPv4First(t *testing.T) {
	var dialed []string
	transport, err := TLS{}.Transport(func(_ context.Context, addr string) (net.Conn, error) {
		dialed = append(dialed, addr)
		return nil, syscall.ECONNREFUSED
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = (&Client{URL: "http://localhost:8500", Transport: transport}).Do(t.Context(), http.MethodGet, "/v1/status/leader", nil, nil)
	if !slices.Equal(dialed, []string{"127.0.0.1:8500", "[::1]:8500"}) {
		t.Errorf("the client dialed %v and got %v, want 127.0.0.1 and then [::1]", dialed, err)
	}
}
