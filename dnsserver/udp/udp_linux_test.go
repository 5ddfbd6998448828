//go:build !portable

package udp_test

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"consul.internal/dnsserver/udp"
	"consul.internal/test/harness"
)

// both runs a test with sockets outside and inside the runtime's network poller.
func both(t *testing.T, f func(t *testing.T, unpolled bool)) {
	t.Run("unpolled", func(t *testing.T) { f(t, true) })
	t.Run("in the poller", func(t *testing.T) { f(t, false) })
}

// bound returns a Socket and its address.
func bound(t *testing.T, unpolled bool, addr string) (*udp.Socket, netip.AddrPort) {
	t.Helper()
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(addr)))
	if err != nil {
		t.Fatal(err)
	}
	at := c.LocalAddr().(*net.UDPAddr).AddrPort()
	s, err := udp.NewSocket(c, unpolled)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s, at
}

func dial(t *testing.T, to netip.AddrPort) *net.UDPConn {
	t.Helper()
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to)) // a connected socket accepts replies from this address only
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestBatch tests that each reply is sent to the right client from the right address, by Flush
// and by Write.
func TestBatch(t *testing.T) {
	for listen, ask := range map[string][]string{
		"0.0.0.0:0":   {"127.0.0.1", "127.0.0.2", "127.3.2.1"},
		"127.0.0.1:0": {"127.0.0.1"},
		"[::]:0":      {"127.0.0.1", "127.0.0.2", "::1"}, // IPv4 as well
		"[::1]:0":     {"::1"},
	} {
		t.Run(listen, func(t *testing.T) {
			if c, err := net.ListenPacket("udp6", "[::1]:0"); err == nil {
				_ = c.Close() // only tried
			} else if listen[0] == '[' {
				harness.Unavailable(t, "this machine has no IPv6: %v", err)
			}
			both(t, func(t *testing.T, unpolled bool) { batches(t, unpolled, listen, ask) })
		})
	}
}

func batches(t *testing.T, unpolled bool, listen string, ask []string) {
	s, at := bound(t, unpolled, listen)
	var askers []*net.UDPConn
	for _, to := range ask {
		c := dial(t, netip.AddrPortFrom(netip.MustParseAddr(to), at.Port()))
		askers = append(askers, c)
		for _, text := range []string{"kept", "none", "full"} {
			if _, err := c.Write([]byte(text)); err != nil {
				t.Fatal(err)
			}
		}
	}
	b := udp.NewBatch(s)
	for seen := 0; seen < 3*len(askers); seen += b.Len() {
		if _, err := b.Read(); err != nil {
			t.Fatal(err)
		}
		for i := range b.Len() {
			switch string(b.Query(i)) {
			case "kept":
				b.Reply(i, copy(b.Buffer(i), "packed reply"))
			case "full":
				asked := b.LocalAddr(i)
				if err := s.Write([]byte("written"), &asked, b.From(i)); err != nil {
					t.Error(err)
				}
			}
		}
		b.Flush()
	}
	for _, c := range askers {
		got := map[string]bool{}
		for range 2 {
			in := make([]byte, 100)
			n, err := c.Read(in)
			if err != nil {
				t.Fatal(err)
			}
			got[string(in[:n])] = true
		}
		if !got["packed reply"] || !got["written"] {
			t.Errorf("replies %v", got)
		}
	}
}

// TestRest tests that datagrams beyond the size of a batch stay for the next one, and that long
// datagrams are cut off.
func TestRest(t *testing.T) { both(t, rest) }

func rest(t *testing.T, unpolled bool) {
	s, at := bound(t, unpolled, "127.0.0.1:0")
	c := dial(t, at)
	for i := range udp.BatchSize + 3 {
		long := make([]byte, udp.Buffer+100)
		if _, err := c.Write(long[:cmp.Or(i%4/3*len(long), 1)]); err != nil {
			t.Fatal(err)
		}
	}
	b := udp.NewBatch(s)
	for read := 0; read < udp.BatchSize+3; read += b.Len() {
		if waited, err := b.Read(); err != nil || waited {
			t.Fatalf("after %d datagrams, waited %v: %v", read, waited, err)
		}
		for i := range b.Len() {
			if got, want := len(b.Query(i)), cmp.Or((read+i)%4/3*udp.Buffer, 1); got != want {
				t.Errorf("datagram %d has %d bytes, want %d", read+i, got, want)
			}
		}
	}
	b.Flush() // nothing
}

// TestEnd tests that a deadline and Close end a waiting Read and later ones.
func TestEnd(t *testing.T) { both(t, end) }

func end(t *testing.T, unpolled bool) {
	s, at := bound(t, unpolled, "127.0.0.1:0")
	errs := make(chan error)
	var wg sync.WaitGroup
	defer wg.Wait()
	b := udp.NewBatch(s)
	read := func() {
		wg.Go(func() {
			_, err := b.Read()
			errs <- err
		})
	}
	read()
	if err := s.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := <-errs; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
	// A later deadline or none replaces the previous one, and no datagram is lost.
	if err := s.SetReadDeadline(time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	read()
	if err := s.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	if _, err := dial(t, at).Write([]byte("late")); err != nil {
		t.Fatal(err)
	}
	if err := <-errs; err != nil || string(b.Query(0)) != "late" {
		t.Errorf("before the deadline: %q %v", b.Query(0), err)
	}
	from := b.From(0)
	read()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := <-errs; !errors.Is(err, net.ErrClosed) {
		t.Errorf("read after Close: %v", err)
	}
	asked := b.LocalAddr(0)
	if err := s.Write([]byte("x"), &asked, from); !errors.Is(err, net.ErrClosed) {
		t.Errorf("written after Close: %v", err)
	}
	if err := s.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed twice: %v", err)
	}
	if err := s.SetReadDeadline(time.Now()); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a deadline after Close: %v", err)
	}
}

// TestAllocations tests that reading, waiting and writing do not allocate.
func TestAllocations(t *testing.T) { both(t, allocations) }

func allocations(t *testing.T, unpolled bool) {
	s, at := bound(t, unpolled, "127.0.0.1:0")
	c := dial(t, at)
	b := udp.NewBatch(s)
	query, in := []byte("query"), make([]byte, 10)
	var wg sync.WaitGroup
	defer wg.Wait()
	asks := make(chan bool)
	defer close(asks)
	wg.Go(func() {
		for range asks {
			if _, err := c.Write(query); err != nil {
				t.Error(err)
			}
		}
	})
	if n := testing.AllocsPerRun(100, func() {
		asks <- true
		if _, err := b.Read(); err != nil {
			t.Error(err)
		}
		b.Reply(0, 5)
		b.Flush()
		if _, err := c.Read(in); err != nil {
			t.Error(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
