package memnet

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// silent checks that nothing arrives on c for a minute.
func silent(t *testing.T, c net.Conn) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(time.Minute))
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read %d bytes, %v; want silence", n, err)
	}
	c.SetReadDeadline(time.Time{})
}

// dials reports whether host from can connect to addr within a second.
func dials(t *testing.T, n *Net, from string, addr net.Addr) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	c, err := n.Host(from).Dial(ctx, addr.String())
	if err == nil {
		c.Close()
	}
	return err == nil
}

func TestCutPortOfStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		otherA, otherB := dialed(t, n)
		port := b.LocalAddr().(*net.TCPAddr).AddrPort().Port()
		n.CutPort(ipA, ipB, port)
		write(t, a, "there")
		write(t, b, "back")
		silent(t, a)
		silent(t, b)
		if dials(t, n, ipA, b.LocalAddr()) {
			t.Error("a dial reached the port")
		}
		if !dials(t, n, "10.1.0.3", b.LocalAddr()) {
			t.Error("another host cannot reach the port")
		}
		write(t, otherA, "other port")
		read(t, otherB, "other port")
		n.HealPort(ipA, ipB, port)
		read(t, b, "there")
		read(t, a, "back")
	})
}

// TestResetDiscardsRetransmission closes a stream with a reset after a cut has healed, but before the sender's next retransmission.
func TestResetDiscardsRetransmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		port := b.LocalAddr().(*net.TCPAddr).AddrPort().Port()
		n.CutPort(ipA, ipB, port)
		write(t, a, "late")
		<-time.After(10 * time.Second)
		n.HealPort(ipA, ipB, port)
		_ = a.(*conn).SetLinger(0) // it cannot fail
		a.Close()
		if size, err := b.Read(make([]byte, 4)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("Read gives %d bytes and %v, want a reset", size, err)
		}
	})
}

func TestStrandAndReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		n.Strand(ipA, ipB)
		n.HealAll()
		write(t, a, "there")
		write(t, b, "back")
		silent(t, a)
		silent(t, b)
		a, b = dialed(t, n)
		write(t, a, "new")
		read(t, b, "new")
		n.Reset(ipA, ipB)
		for _, c := range []net.Conn{a, b} {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("read after a reset: %v", err)
			}
		}
		if !dials(t, n, ipA, b.LocalAddr()) {
			t.Error("a dial fails after the reset")
		}
	})
}

func TestCutPortOfPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := packets(t, n)
		n.CutPort(ipA, ipB, 54)
		n.CutPort(ipB, ipA, 53)
		a.WriteTo([]byte{1}, addrB)
		n.CutPort(ipA, ipB, 53)
		a.WriteTo([]byte{2}, addrB)
		n.HealAll()
		a.WriteTo([]byte{3}, addrB)
		if got := received(t, b); !slices.Equal(got, []int{1, 3}) {
			t.Errorf("received %v, want 1 and 3", got)
		}
	})
}

func TestRejectPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		n.RejectPort(ipA, ipB, b.LocalAddr().(*net.TCPAddr).AddrPort().Port())
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("Read gives %v, want a reset", err)
		}
		if _, err := n.Host(ipA).Dial(t.Context(), b.LocalAddr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Dial gives %v, want a refusal", err)
		}
		if !dials(t, n, "10.1.0.3", b.LocalAddr()) {
			t.Error("another host cannot reach the port")
		}
	})
}

func TestCutPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		packetsA, packetsB := packets(t, n)
		n.CutPackets(ipA, ipB, b.LocalAddr().(*net.TCPAddr).AddrPort().Port())
		n.CutPackets(ipA, ipB, 53)
		packetsA.WriteTo([]byte{1}, addrB)
		write(t, a, "there")
		read(t, b, "there")
		if got := received(t, packetsB); len(got) > 0 {
			t.Errorf("received %v, want nothing", got)
		}
	})
}

func TestFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		packetsA, packetsB := packets(t, n)
		n.Host(ipB).Freeze()
		write(t, a, "there")
		write(t, b, "back")
		packetsA.WriteTo([]byte{1}, addrB)
		silent(t, a)
		silent(t, b)
		if !dials(t, n, ipA, b.LocalAddr()) {
			t.Error("the kernel of a frozen host accepts no connection")
		}
		l, err := n.Host(ipA).Listen(t.Context(), ":80")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		if dials(t, n, ipB, &net.TCPAddr{IP: net.ParseIP(ipA), Port: 80}) {
			t.Error("a frozen host has dialed")
		}
		n.Host(ipB).Thaw()
		thawed := time.Now()
		read(t, b, "there")
		read(t, a, "back")
		if took := time.Since(thawed); took != 0 {
			t.Errorf("the streams resumed after %v", took)
		}
		packetsA.WriteTo([]byte{2}, addrB)
		if got := received(t, packetsB); !slices.Equal(got, []int{2}) {
			t.Errorf("received %v, want 2", got)
		}
	})
}

func TestRetransmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		a, b := dialed(t, n)
		n.Cut(ipA, ipB)
		write(t, a, "late")
		a.Close()
		time.Sleep(30 * time.Second)
		if n.Retransmit() {
			t.Error("Retransmit reports data on a stream that is still cut")
		}
		silent(t, b)
		n.Heal(ipA, ipB)
		healed := time.Now()
		if !n.Retransmit() {
			t.Error("Retransmit reports no data after the cut")
		}
		if n.Retransmit() {
			t.Error("Retransmit reports the same data twice")
		}
		if read(t, b, "late"); time.Since(healed) != 0 {
			t.Errorf("the data took %v after Retransmit, want no time", time.Since(healed))
		}
	})
}
