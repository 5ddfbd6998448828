package memnet

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// segmentTime is how long the line of onLine needs for a full segment.
const segmentTime = 10 * time.Millisecond

// onLine runs test on a network in which A sends to B through a line with a queue of one second.
func onLine(t *testing.T, test func(t *testing.T, n *Net)) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		defer n.Close()
		n.SetRule(ipA, ipB, Rule{Line: &Line{Rate: 100 * 8 * (mss + segmentHeaders), Queue: time.Second}})
		test(t, n)
	})
}

// flood writes full segments to c in the background, and then closes c.
func flood(c net.Conn, segments int) []byte {
	data := make([]byte, segments*mss)
	for i := range data {
		data[i] = byte(i / 7)
	}
	go func() {
		_, _ = c.Write(data) // the reader checks what arrives
		c.Close()
	}()
	synctest.Wait()
	return data
}

func wantTook(t *testing.T, what string, began time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(began); (got - want).Abs() > 3*segmentTime {
		t.Errorf("%s took %v, want about %v", what, got, want)
	}
}

func TestLineIsShared(t *testing.T) {
	onLine(t, func(t *testing.T, n *Net) {
		a1, b1 := dialed(t, n)
		a2, b2 := dialed(t, n)
		began := time.Now()
		sent := flood(a1, 500)
		flood(a2, 500)
		go func() { _, _ = io.Copy(io.Discard, b1) }()
		if got, err := io.ReadAll(b2); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("read %d bytes, %v; want the %d that were sent", len(got), err, len(sent))
		}
		wantTook(t, "the later of two transfers", began, 1000*segmentTime)
	})
}

func TestLineDelaysOthersByItsQueue(t *testing.T) {
	onLine(t, func(t *testing.T, n *Net) {
		a, b := dialed(t, n)
		flood(a, 1000)
		go func() { _, _ = io.Copy(io.Discard, b) }()
		began := time.Now()
		small, other := dialed(t, n)
		wantTook(t, "a dial", began, time.Second)

		began = time.Now()
		write(t, small, "ping")
		read(t, other, "ping")
		wantTook(t, "a small write", began, time.Second)

		began = time.Now()
		write(t, other, "pong")
		read(t, small, "pong")
		wantTook(t, "the other direction", began, 0)
	})
}

func TestLineDropsPacketsWhenFull(t *testing.T) {
	onLine(t, func(t *testing.T, n *Net) {
		in, err := n.Host(ipB).ListenPacket(t.Context(), ":53")
		if err != nil {
			t.Fatal(err)
		}
		out, err := n.Host(ipA).DialContext(t.Context(), "udp", ipB+":53")
		if err != nil {
			t.Fatal(err)
		}
		began, data := time.Now(), make([]byte, mss+segmentHeaders-packetHeaders)
		for range 150 {
			write(t, out, string(data))
		}
		if got := n.Counters(ipA, ipB).PacketsLost; got != 49 {
			t.Fatalf("lost %d packets, want 49: one is on the line and 100 are queued", got)
		}
		for range 101 {
			if _, _, err := in.ReadFrom(data); err != nil {
				t.Fatal(err)
			}
		}
		wantTook(t, "the last packet", began, time.Second)
	})
}

func TestLineCarriesQueuedDataOfClosedStream(t *testing.T) {
	onLine(t, func(t *testing.T, n *Net) {
		a, b := dialed(t, n)
		small, other := dialed(t, n)
		flood(a, 1000)
		b.Close()
		for _, want := range []time.Duration{time.Second, 0} {
			began := time.Now()
			write(t, small, "ping")
			read(t, other, "ping")
			wantTook(t, "a small write", began, want)
		}
	})
}

func TestLineResumesAfterCut(t *testing.T) {
	onLine(t, func(t *testing.T, n *Net) {
		a, b := dialed(t, n)
		began := time.Now()
		sent := flood(a, 300)
		n.Cut(ipA, ipB)
		time.Sleep(5 * time.Second)
		n.Heal(ipA, ipB)
		if got, err := io.ReadAll(b); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("read %d bytes, %v; want the %d that were sent", len(got), err, len(sent))
		}
		wantTook(t, "a transfer that is retransmitted at 6.2 s", began, 6200*time.Millisecond+200*segmentTime)
	})
}
