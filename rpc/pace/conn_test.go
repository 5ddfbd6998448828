package pace_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc/pace"
	"consul.internal/test/memnet"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// path is two hosts with a line between them.
type path struct {
	t   *testing.T
	net *memnet.Net
	l   net.Listener
}

func newPath(t *testing.T, roundTrip time.Duration, rate int) *path {
	n := memnet.New(1)
	t.Cleanup(n.Close)
	l, err := n.Host("10.0.0.1").Listen(t.Context(), "10.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	p := &path{t, n, l}
	p.shape(roundTrip, rate)
	return p
}

func (p *path) shape(roundTrip time.Duration, rate int) {
	for _, hosts := range [][2]string{{"10.0.0.1", "10.0.0.2"}, {"10.0.0.2", "10.0.0.1"}} {
		p.net.Shape(hosts[0], hosts[1], memnet.Rule{Delay: roundTrip / 2, Line: &memnet.Line{Rate: rate, Queue: 2 * time.Second}})
	}
}

func (p *path) connect() (a, b net.Conn) {
	a, err := p.net.Host("10.0.0.2").Dial(p.t.Context(), "10.0.0.1:1")
	if err != nil {
		p.t.Fatal(err)
	}
	if b, err = p.l.Accept(); err != nil {
		p.t.Fatal(err)
	}
	return a, b
}

// connectPaced returns a function that sends data over one paced connection.
func (p *path) connectPaced() (transfer func(data []byte)) {
	rawA, rawB := p.connect()
	a, b := pace.NewConn(rawA), pace.NewConn(rawB)
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = io.Copy(io.Discard, a) })
	p.t.Cleanup(func() {
		if err := errors.Join(a.Close(), b.Close()); err != nil {
			p.t.Error(err)
		}
		wg.Wait()
	})
	return func(data []byte) {
		wg.Go(func() {
			if _, err := a.Write(data); err != nil {
				p.t.Errorf("Write: %v", err)
			}
		})
		got := make([]byte, len(data))
		if _, err := io.ReadFull(b, got); err != nil || !bytes.Equal(got, data) {
			p.t.Errorf("ReadFull returned other data than was sent, and the error %v", err)
		}
	}
}

// TestTransferLeavesRoom checks that a transfer uses the line, while bytes on another connection wait only briefly. The
// connection has carried another transfer before, when the path was near and wide.
func TestTransferLeavesRoom(t *testing.T) {
	for name, tt := range map[string]struct {
		roundTrip time.Duration
		rate      int
	}{
		"narrow":         {60 * time.Millisecond, 512_000},
		"far and narrow": {700 * time.Millisecond, 512_000},
		"wide":           {20 * time.Millisecond, 10_000_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const needed = 20 * time.Second
				data := make([]byte, tt.rate/8*int(needed.Seconds()))
				_, _ = rand.NewChaCha8([32]byte{}).Read(data)
				p := newPath(t, 20*time.Millisecond, 100_000_000)
				transfer := p.connectPaced()
				transfer(make([]byte, 4<<20))
				<-time.After(2 * time.Second)
				p.shape(tt.roundTrip, tt.rate)
				sender, receiver := p.connect()
				began := time.Now()
				room := max(300*time.Millisecond, tt.roundTrip) // the window's last doubling overshoots by up to a round trip
				var wg sync.WaitGroup
				wg.Go(func() {
					transfer(data)
					if took := time.Since(began); took > needed*5/4 {
						t.Errorf("the transfer took %v, and its bytes need %v", took, needed)
					}
				})
				for beat := []byte{0}; time.Since(began) < needed; {
					sent := time.Now()
					_, _ = sender.Write(beat)
					_, err := receiver.Read(beat)
					if queued := time.Since(sent) - tt.roundTrip/2; err != nil || queued > room {
						t.Errorf("%v into the transfer, a heartbeat waited for %v, with the error %v", sent.Sub(began), queued, err)
						break
					}
				}
				wg.Wait()
			})
		})
	}
}

// TestRateRecoversOnALongerRoute compares a busy connection whose route has grown with a new connection on that route.
func TestRateRecoversOnALongerRoute(t *testing.T) {
	for _, far := range []time.Duration{200 * time.Millisecond, 700 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			const rate, seen = 20_000_000, 5 * time.Second
			transfers := func(transfer func([]byte), d time.Duration) (n int) {
				for began := time.Now(); time.Since(began) < d; n++ {
					transfer(make([]byte, 256<<10))
				}
				return n
			}
			p := newPath(t, 10*time.Millisecond, rate)
			busy := p.connectPaced()
			transfers(busy, time.Second)
			p.shape(far, rate)
			transfers(busy, 10*time.Second)
			got, fresh := transfers(busy, seen), p.connectPaced()
			transfers(fresh, seen)
			if want := transfers(fresh, seen); got < want*3/4 {
				t.Errorf("10 s after the round trip has grown to %v, %d transfers take %v; a new connection makes %d", far, got, seen, want)
			}
		})
	}
}

// TestSendersKeepTheQueueShort checks that the base RTTs stay still on a narrow line, where all echoes are late.
func TestSendersKeepTheQueueShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, senders = 60 * time.Millisecond, 3
		p := newPath(t, roundTrip, 512_000)
		sender, receiver := p.connect()
		var wg sync.WaitGroup
		defer wg.Wait()
		for range senders {
			transfer := p.connectPaced()
			wg.Go(func() { transfer(make([]byte, 2<<20)) })
		}
		for began, beat := time.Now(), []byte{0}; time.Since(began) < time.Minute; {
			sent := time.Now()
			_, _ = sender.Write(beat)
			if _, err := receiver.Read(beat); err != nil || time.Since(sent) > 1200*time.Millisecond {
				t.Fatalf("%v into the transfers, a heartbeat took %v, with the error %v", sent.Sub(began), time.Since(sent), err)
			}
		}
	})
}

// TestPeerWithoutEchoes checks that a peer which reads but never echoes cannot make the list of marks grow without bound.
func TestPeerWithoutEchoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := pace.NewConn(scripted{Reader: bytes.NewReader(nil)})
		defer c.Close()
		if n, err := c.Write(make([]byte, 16<<20)); err == nil {
			t.Errorf("Write sent %d bytes without an echo, want an error", n)
		}
	})
}

func TestCloseEndsAWaitingWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newPath(t, time.Millisecond, 1_000_000).connect()
		c, result := pace.NewConn(a), make(chan error, 1)
		go func() {
			_, err := c.Write(make([]byte, 1<<20))
			result <- err
		}()
		synctest.Wait()
		_ = c.Close()
		synctest.Wait()
		if len(result) == 0 || <-result == nil {
			t.Error("Write has not failed after Close")
		}
	})
}

// scripted is a connection that reads from a script, and discards what is written.
type scripted struct {
	net.Conn
	Reader io.Reader
}

func (s scripted) Read(p []byte) (int, error)  { return s.Reader.Read(p) }
func (s scripted) Write(p []byte) (int, error) { return len(p), nil }
func (s scripted) Close() error                { return nil }

// FuzzRead checks that any bytes from the peer end in an error or the end of the stream, and yield no more data than they contain.
func FuzzRead(f *testing.F) {
	for _, seed := range []string{"", "\x00", "\x00\x00", "\x80\x00", "\x00\x01a\x80\x01b", "\xff\xffshort", "\x00\x01a\x00\x00\x00\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		c := pace.NewConn(scripted{Reader: bytes.NewReader(script)})
		defer c.Close()
		if _, err := c.Write(make([]byte, pace.Piece)); err != nil { // one echo is due
			t.Fatal(err)
		}
		if data, _ := io.ReadAll(c); len(data) > max(0, len(script)-2) {
			t.Errorf("reading %q gave %q", script, data)
		}
	})
}
