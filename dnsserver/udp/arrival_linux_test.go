//go:build !portable

package udp_test

import (
	"net"
	"testing"
	"time"

	"consul.internal/dnsserver/udp"
	"consul.internal/test/harness"
)

// TestArrival checks that a datagram's time is that of its arrival rather than that of the read.
func TestArrival(t *testing.T) {
	both(t, func(t *testing.T, unpolled bool) {
		s, at := bound(t, unpolled, "127.0.0.1:0")
		c := dial(t, at)
		for range 100_000 { // the kernel turns its stamps on in the background
			b := udp.NewBatch(s)
			harness.Good(c.Write([]byte("query")))(t)
			sent := time.Now()
			harness.Good(b.Read())(t)
			if b.Arrival(0).Before(sent) {
				return
			}
		}
		t.Error("Arrival(0) is always after the end of the Write, want the kernel's stamp")
	})
}

// TestArrivalBeforeReader checks that the wait during a restart does not count.
func TestArrivalBeforeReader(t *testing.T) {
	s, at := bound(t, true, "127.0.0.1:0")
	c := dial(t, at)
	for range 100 {
		harness.Good(c.Write([]byte("query")))(t)
		began := time.Now()
		b := udp.NewBatch(s)
		harness.Good(b.Read())(t)
		if early := began.Sub(b.Arrival(0)); early > 0 {
			t.Fatalf("Arrival(0) is %v before NewBatch, want no earlier time", early)
		}
	}
}

// TestDrops checks that a socket counts what its full buffer drops, but not what it dropped for an earlier process.
func TestDrops(t *testing.T) {
	both(t, func(t *testing.T, unpolled bool) {
		const sent = 100
		inherited := harness.Good(net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))(t)
		if err := inherited.SetReadBuffer(1); err != nil {
			t.Fatal(err)
		}
		c := dial(t, inherited.LocalAddr().(*net.UDPAddr).AddrPort())
		overflow := func() {
			for range sent {
				harness.Good(c.Write([]byte("query")))(t)
			}
		}
		overflow()
		s := harness.Good(udp.NewSocket(inherited, unpolled))(t)
		overflow()
		before := s.Drops()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if after := s.Drops(); before < sent/2 || before > sent*3/2 || after != before {
			t.Errorf("Drops() = %d, and %d after Close; want about %d both times", before, after, sent)
		}
	})
}
