package checks

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"

	"consul.internal/model/definition"
)

func TestHTTPCheckDialsLocalhostAtIPv4First(t *testing.T) {
	var dialed []string
	clients := newHTTPClients(network{dial: func(_ context.Context, _, addr string) (net.Conn, error) {
		dialed = append(dialed, addr)
		return nil, syscall.ECONNREFUSED
	}})
	if _, err := clients.get(&definition.Check{}).Get("http://localhost:80"); !slices.Equal(dialed, []string{"127.0.0.1:80", "[::1]:80"}) {
		t.Errorf("the check dialed %v and got %v, want 127.0.0.1 and then [::1]", dialed, err)
	}
}
