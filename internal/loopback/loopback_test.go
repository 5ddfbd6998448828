package loopback

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"
)

func TestIPv4First(t *testing.T) {
	const v4, v6 = "127.0.0.1:8500", "[::1]:8500"
	for _, c := range []struct {
		addr    string
		fails   map[string]error
		want    []string
		wantErr error
	}{
		{addr: "localhost:8500", want: []string{v4}},
		{addr: "LocalHost.:8500", want: []string{v4}},
		{addr: "localhost:8500", fails: map[string]error{v4: syscall.ECONNREFUSED}, want: []string{v4, v6}},
		{addr: "localhost:8500", fails: map[string]error{v4: syscall.ETIMEDOUT}, want: []string{v4}, wantErr: syscall.ETIMEDOUT},
		{
			addr: "localhost:8500", fails: map[string]error{v4: syscall.ECONNREFUSED, v6: syscall.EADDRNOTAVAIL},
			want: []string{v4, v6}, wantErr: syscall.ECONNREFUSED,
		},
		{addr: v4, fails: map[string]error{v4: syscall.ECONNREFUSED}, want: []string{v4}, wantErr: syscall.ECONNREFUSED},
		{addr: "localhost.example:8500", want: []string{"localhost.example:8500"}},
	} {
		var dialed []string
		_, err := IPv4First(func(_ context.Context, _, addr string) (net.Conn, error) {
			dialed = append(dialed, addr)
			return nil, c.fails[addr]
		})(t.Context(), "tcp", c.addr)
		if !slices.Equal(dialed, c.want) || !errors.Is(err, c.wantErr) {
			t.Errorf("dialing %s with the failures %v tried %v and returned %v, want %v and %v", c.addr, c.fails, dialed, err, c.want, c.wantErr)
		}
	}
}
