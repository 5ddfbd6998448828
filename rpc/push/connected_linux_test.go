//go:build !portable

package push_test

import (
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"consul.internal/rpc/push"
)

// wrappedConn hides a socket, as TLS does.
type wrappedConn struct{ net.Conn }

func (c wrappedConn) NetConn() net.Conn { return c.Conn }

// TestConnected opens the session of an agent that answers no pings, as in release 0.2.0. The server must list it, and must not
// keep it for long if its packets are dropped.
func TestConnected(t *testing.T) {
	d := newDatacenter(t)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	agent, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	d.conns <- wrappedConn{server}
	s, err := d.client.Open(t.Context(), agent, push.Request{Node: "N1"}, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Recv(); err != nil {
		t.Fatal(err)
	}
	if got := d.server.Connected(); !slices.Equal(got, []string{"n1"}) {
		t.Errorf("connected are %q", got)
	}
	raw, err := server.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Control(func(fd uintptr) {
		if ms, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); ms != 10_000 {
			t.Errorf("data may stay unacknowledged for %d ms: %v", ms, err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
