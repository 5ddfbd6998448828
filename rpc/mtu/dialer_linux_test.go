//go:build !portable

package mtu

import (
	"cmp"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/sys/unix"
)

// tunnel implements sockets for a path that carries packets up to limit, to servers that answer probes.
type tunnel struct {
	limit, probes atomic.Int64
	probed        atomic.Value // the last address that has answered a probe
	wg            sync.WaitGroup
}

type tunneled struct {
	net.Conn
	size              int
	closed, repeating atomic.Bool
}

func (c *tunneled) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

func (n *tunnel) dial(_ context.Context, addr string, size int) (net.Conn, error) {
	near, far := net.Pipe()
	n.wg.Go(func() {
		defer far.Close()
		if _, err := io.CopyN(io.Discard, far, maxSize); err != nil {
			return
		}
		n.probes.Add(1)
		if int64(cmp.Or(size, ethernet)) <= n.limit.Load() {
			n.probed.Store(addr)
			Answer(far)
		}
		_, _ = io.Copy(io.Discard, far)
	})
	return &tunneled{Conn: near, size: size}, nil
}

func (*tunnel) examine(c net.Conn) (open, repeating bool) {
	return !c.(*tunneled).closed.Load(), c.(*tunneled).repeating.Load()
}

// withTunnel runs a test in fake time. dial with the datacenter "" makes a brief connection.
func withTunnel(t *testing.T, test func(*testing.T, *tunnel, *Dialer, *observer.ObservedLogs, func(dc, addr string) *tunneled)) {
	synctest.Test(t, func(t *testing.T) {
		n := new(tunnel)
		n.limit.Store(1400)
		core, logs := observer.New(zap.WarnLevel)
		d := newDialer(n, zap.New(core))
		t.Cleanup(n.wg.Wait)
		defer d.Close()
		test(t, n, d, logs, func(dc, addr string) *tunneled {
			c, err := d.dial(t.Context(), dc, addr, dc == "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			return c.(*tunneled)
		})
	})
}

func TestStallsLimitThePath(t *testing.T) {
	withTunnel(t, func(t *testing.T, n *tunnel, d *Dialer, logs *observer.ObservedLogs, dial func(dc, addr string) *tunneled) {
		redialed, stuck := dial("dc2", "a:8300"), dial("dc2", "b:8300")
		_ = dial("", "a:8302").Close()
		dial("dc2", "a:8300")
		time.Sleep(time.Hour)
		if n.probes.Load() != 0 {
			t.Fatal("working connections have caused probes")
		}
		_ = redialed.Close()
		again := dial("dc2", "a:8300")
		stuck.repeating.Store(true)
		time.Sleep(2 * pause)
		problems := d.Problems()
		if len(problems) != 1 || problems[0].Datacenter != "dc2" || !strings.Contains(problems[0].Text, "more than 1400 bytes") {
			t.Fatalf("got %v", problems)
		}
		if !again.closed.Load() || !stuck.closed.Load() {
			t.Error("a connection with large packets is still open")
		}
		limited := dial("dc2", "a:8300")
		if limited.size != 1400 || dial("dc2", "b:8300").size != 1400 || dial("dc3", "c:8300").size != 0 {
			t.Error("a new connection has the wrong limit")
		}
		time.Sleep(time.Hour)
		if logs.Len() != 1 || limited.closed.Load() || len(d.Problems()) != 1 {
			t.Errorf("after an hour: %v, %v", logs.All(), d.Problems())
		}
		n.limit.Store(ethernet)
		time.Sleep(recheck + 2*pause)
		if len(d.Problems()) != 0 || limited.closed.Load() || dial("dc2", "a:8300").size != 0 {
			t.Errorf("after the repair: %v", d.Problems())
		}
	})
}

func TestLastingExchangeLimitsThePath(t *testing.T) {
	withTunnel(t, func(t *testing.T, n *tunnel, d *Dialer, _ *observer.ObservedLogs, dial func(dc, addr string) *tunneled) {
		dial("", "a:8302")
		time.Sleep(2 * pause)
		if c := dial("dc2", "a:8300"); c.size != 1400 || c.Close() != nil {
			t.Fatalf("the limit is %d", c.size)
		}
		_ = dial("", "a:8302").Close()
		time.Sleep(2 * recheck)
		if at := n.probed.Load(); at != "a:8300" {
			t.Errorf("probes go to %s, although the server port is known", at)
		}
		time.Sleep(memory)
		if len(d.Problems()) != 0 {
			t.Error("an unused path is not forgotten")
		}
	})
}

func TestRedialsCauseFewProbes(t *testing.T) {
	withTunnel(t, func(t *testing.T, n *tunnel, d *Dialer, _ *observer.ObservedLogs, dial func(dc, addr string) *tunneled) {
		n.limit.Store(ethernet)
		for range 120 {
			_ = dial("dc2", "a:8300").Close()
			time.Sleep(500 * time.Millisecond)
		}
		if got := n.probes.Load(); got < 1 || got > 7 || len(d.Problems()) != 0 {
			t.Errorf("%d probes in a minute: %v", got, d.Problems())
		}
	})
}

func TestKernelLimitsBothDirections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := kernel{}.dial(t.Context(), l.Addr().String(), 1400)
	if err != nil {
		t.Fatal(err)
	}
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{near, far} {
		raw, err := c.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var segment int
		_ = raw.Control(func(fd uintptr) { segment, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) })
		if err != nil || (segment != 1360 && segment != 1360-12) { // timestamps take 12 bytes
			t.Errorf("segments have %d bytes: %v", segment, err)
		}
		if open, repeating := (kernel{}).examine(c); !open || repeating {
			t.Errorf("a new connection: open %v, repeating %v", open, repeating)
		}
		_ = c.Close()
		if open, _ := (kernel{}).examine(c); open {
			t.Error("a closed connection is open")
		}
	}
}
