package memnet

import (
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

const farDelay = 350 * time.Millisecond

// stall sends a byte that the seed may lose, and then one after each pause. It returns the number of losses, and the byte's lateness.
func stall(t *testing.T, seed uint64, pause time.Duration) (losses int, late time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		n := New(seed)
		n.SetLink(ipA, ipB, Rule{Delay: farDelay})
		a, b := dialed(t, n)
		n.Shape(ipA, ipB, Rule{Delay: farDelay, Loss: 0.7})
		begin := time.Now()
		write(t, a, "x")
		n.Shape(ipA, ipB, Rule{Delay: farDelay})
		arrived := make(chan struct{})
		go func() {
			defer close(arrived)
			if _, err := io.ReadFull(b, make([]byte, 1)); err != nil {
				t.Error(err)
			}
			losses, late = n.Counters(ipA, ipB).Retransmits, time.Since(begin)-farDelay
		}()
		for {
			select {
			case <-arrived:
				return
			case <-time.After(pause):
				write(t, a, "y")
			}
		}
	})
	return losses, late
}

// TestStallsFollowLinux has the stalls of Linux with cubic, when a router drops one segment 1 to 5 times on a round trip of 700 ms.
// The model may be a little slower than Linux, but hardly faster.
func TestStallsFollowLinux(t *testing.T) {
	for pause, linux := range map[time.Duration][]float64{
		400 * time.Millisecond:  {1.1, 2.0, 2.9, 4.3, 5.2},
		2500 * time.Millisecond: {1.2, 2.4, 4.7, 9.6, 19.0},
	} {
		got := map[int]float64{}
		for seed := range uint64(100) {
			losses, late := stall(t, seed, pause)
			got[losses] = late.Seconds()
		}
		for i, want := range linux {
			if late := got[i+1]; late < 0.98*want || late > 1.15*want {
				t.Errorf("with a write every %v, %d losses stall the stream for %.2f s, want about %.1f s", pause, i+1, late, want)
			}
		}
	}
}

func TestDelayed(t *testing.T) {
	for name, c := range map[string]struct {
		rule  Rule
		bytes int
		want  bool
	}{
		"a far path":    {Rule{Delay: farDelay}, 50_000, false},
		"a cut":         {Rule{Cut: true}, 1, false},
		"a lost packet": {Rule{Delay: farDelay, Loss: 1}, 1, true},
		"an idle line":  {Rule{Line: &Line{Rate: 512_000, Queue: time.Second}}, 1000, false},
		"a busy line":   {Rule{Line: &Line{Rate: 512_000, Queue: time.Second}}, 50_000, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := New(1)
			a, _ := dialed(t, n)
			n.SetLink(ipA, ipB, c.rule)
			write(t, a, string(make([]byte, c.bytes)))
			time.Sleep(time.Millisecond)
			if got := n.Delayed(100 * time.Millisecond); got[netip.MustParseAddr(ipB)] != c.want {
				t.Errorf("after a write on %s, Delayed returns %v, want the hosts: %t", name, got, c.want)
			}
			time.Sleep(time.Hour)
			if got := n.Delayed(100 * time.Millisecond); len(got) > 0 {
				t.Errorf("an hour after a write on %s, Delayed returns %v, want no hosts", name, got)
			}
		})
	}
}
