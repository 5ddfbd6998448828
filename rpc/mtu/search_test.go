package mtu

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

// carrying returns the prober of a path that carries packets up to limit, between interfaces of the size own.
func carrying(limit, own int) prober {
	return func(size int) outcome {
		if min(cmp.Or(size, own), own) > limit {
			return stalled
		}
		return passed
	}
}

func TestMeasureFindsEverySize(t *testing.T) {
	for limit := minSize; limit < ethernet; limit++ {
		if got := carrying(limit, ethernet).measure(0); got != limit {
			t.Fatalf("got %d, want %d", got, limit)
		}
	}
	for _, tt := range []struct{ limit, own, known, want int }{
		{1500, 1500, 0, 0}, {1500, 1500, 1400, 0}, {1400, 1400, 0, 0}, // nothing is dropped
		{1400, 1500, 1400, 1400}, {1280, 1500, 1400, 1280},
		{1500, 9001, 0, 1500}, {8951, 9001, 0, 8951}, {1400, 9001, 0, 1400},
	} {
		if got := carrying(tt.limit, tt.own).measure(tt.known); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}

// A server goes down or freezes, or returns, after any number of probes.
func TestOutagesAreNoSize(t *testing.T) {
	for _, failure := range []outcome{unconnected, stalled} {
		for from := range int32(3) {
			for until := range int32(80) {
				var probes atomic.Int32
				p := prober(func(int) outcome {
					if n := probes.Add(1); (n > from && n <= until) || (n > until+12 && from == 0) {
						return failure
					}
					return passed
				})
				if got := p.measure(0); got != 0 {
					t.Fatalf("outcome %d from probe %d to %d gives the size %d", failure, from, until, got)
				}
			}
		}
		if got := prober(func(int) outcome { return failure }).measure(1400); got != 1400 {
			t.Errorf("outcome %d changes the known size to %d", failure, got)
		}
	}
}

// A third of all probes stall, whatever their size. Each size has its own dice, so that the order of the probes does not matter.
func TestLossIsNoSize(t *testing.T) {
	wrong := 0
	for seed := range uint64(1000) {
		var mu sync.Mutex
		dice := map[int]*rand.Rand{}
		p := prober(func(size int) outcome {
			mu.Lock()
			defer mu.Unlock()
			if dice[size] == nil {
				dice[size] = rand.New(rand.NewPCG(seed, uint64(size)))
			}
			if dice[size].IntN(3) == 0 {
				return stalled
			}
			return passed
		})
		if p.measure(0) != 0 {
			wrong++
		}
	}
	if wrong > 0 {
		t.Errorf("%d of 1000 measurements found a size", wrong)
	}
}

// A server that was frozen during the first probe causes no search.
func TestThawCostsFewProbes(t *testing.T) {
	var probes atomic.Int32
	p := prober(func(int) outcome {
		if probes.Add(1) == 1 {
			return stalled
		}
		return passed
	})
	if got := p.measure(0); got != 0 || probes.Load() > 4 {
		t.Errorf("measure returned %d after %d probes, want 0 after at most 4", got, probes.Load())
	}
}
