//go:build !portable

package udp

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// peerAt returns a Dialer, and a socket that it can connect to.
func peerAt(t *testing.T, addr string) (*Dialer, net.PacketConn) {
	t.Helper()
	p, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Skip(err)
	}
	d := new(Dialer)
	t.Cleanup(func() {
		if err := errors.Join(p.Close(), d.Close()); err != nil {
			t.Error(err)
		}
	})
	return d, p
}

// greet connects to p and sends a datagram. It returns the address that p has seen.
func greet(t *testing.T, d *Dialer, p net.PacketConn) (*conn, net.Addr) {
	t.Helper()
	c, err := d.DialContext(t.Context(), "udp", p.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Write([]byte("query")); err != nil {
		t.Fatal(err)
	}
	_, from, err := p.ReadFrom(make([]byte, 16))
	if err != nil || from.String() != c.LocalAddr().String() {
		t.Fatalf("a datagram of %v came from %v: %v", c.LocalAddr(), from, err)
	}
	return c.(*conn), from
}

func say(t *testing.T, p net.PacketConn, to net.Addr, text string) {
	t.Helper()
	if _, err := p.WriteTo([]byte(text), to); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, c net.Conn, want string) {
	t.Helper()
	buf := make([]byte, 16)
	if n, err := c.Read(buf); err != nil || string(buf[:n]) != want {
		t.Fatalf("read %q and %v, want %q", buf[:n], err, want)
	}
}

func TestDialerDrawsNewPorts(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(addr, func(t *testing.T) {
			d, p := peerAt(t, addr)
			sockets, ports, steps, last := map[*clientSocket]bool{}, map[int]bool{}, map[int]bool{}, 0
			for range 100 {
				c, from := greet(t, d, p)
				port := from.(*net.UDPAddr).Port
				sockets[c.s], ports[port], steps[port-last], last = true, true, true, port
				say(t, p, from, "reply")
				expect(t, c, "reply")
				_ = c.Close()
			}
			if len(sockets) != 1 || len(ports) < 90 || len(steps) < 90 {
				t.Errorf("100 connections had %d sockets, %d ports and %d distances between ports", len(sockets), len(ports), len(steps))
			}
		})
	}
}

// TestDialerForgetsLastUse checks that nothing of one connection reaches the next, and that a connection hears only its peer.
func TestDialerForgetsLastUse(t *testing.T) {
	for name, leave := range map[string]func(*testing.T, *Dialer, net.PacketConn) net.Conn{
		"a datagram": func(t *testing.T, d *Dialer, p net.PacketConn) net.Conn {
			c, from := greet(t, d, p)
			say(t, p, from, "old")
			say(t, p, from, "old")
			return c
		},
		"a deadline": func(t *testing.T, d *Dialer, p net.PacketConn) net.Conn {
			c, _ := greet(t, d, p)
			_ = c.SetDeadline(time.Unix(1, 0))
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("read %v after the deadline", err)
			}
			return c
		},
		"an error": func(t *testing.T, d *Dialer, _ net.PacketConn) net.Conn {
			gone, err := net.ListenPacket("udp", "127.0.0.1:"+harness.Port(t))
			if err != nil {
				t.Fatal(err)
			}
			c, _ := greet(t, d, gone)
			_ = gone.Close()
			_, _ = c.Write([]byte("query"))
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("read %v from a closed port", err)
			}
			_, _ = c.Write([]byte("query"))
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, p := peerAt(t, "127.0.0.1:0")
			_, stranger := peerAt(t, "127.0.0.1:0")
			old := leave(t, d, p)
			_ = old.Close()
			c, from := greet(t, d, p)
			if !errors.Is(old.SetDeadline(time.Unix(1, 0)), net.ErrClosed) || !errors.Is(old.Close(), net.ErrClosed) {
				t.Error("a closed connection can be used")
			}
			say(t, stranger, from, "foreign")
			say(t, p, from, "")
			say(t, p, from, "new")
			expect(t, c, "")
			expect(t, c, "new")
		})
	}
}

func TestDialerClosesSockets(t *testing.T) {
	d, p := peerAt(t, "127.0.0.1:0")
	var all []*conn
	for range maxSpare + 3 {
		c, _ := greet(t, d, p)
		all = append(all, c)
	}
	check := func(want int) {
		t.Helper()
		open := 0
		for _, c := range all {
			if c.s.file.SetWriteDeadline(time.Time{}) == nil {
				open++
			}
		}
		if open != want {
			t.Errorf("%d sockets are open, want %d", open, want)
		}
	}
	_ = all[1].use(func(*os.File) error { return all[1].Close() }) // during a call
	check(maxSpare + 2)
	for _, c := range all[2:] {
		_ = c.Close()
	}
	check(maxSpare + 1)
	_ = d.Close()
	_ = all[0].Close()
	check(0)
}
