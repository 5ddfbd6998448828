package memory

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"consul.internal/internal/notify"
)

const (
	// gcPercent makes the garbage collector run more often than Go's default of 100. A server with 30,000 instances then uses 10 % less
	// memory, at no measurable cost because the DNS fast path does not allocate.
	gcPercent = 75
	// busyHeadroom is the garbage that a busy process may collect at once, however small its heap is.
	busyHeadroom = 32 << 20
	// A process is busy from two collections within busyGap, until there has been none for calmGap.
	busyGap = time.Second
	calmGap = 10 * time.Second
)

// Headroom sets how much the heap grows between two garbage collections. Go takes a share of the live heap, so a small agent under load
// collects many times a second. A fixed floor would end that, but an idle agent would fill it with garbage too. The floor therefore
// applies only while collections are frequent. A process has one Headroom.
type Headroom struct {
	floor      int64
	live       func() int64 // the bytes that the last collection has scanned
	setPercent func(int) int
	release    func() // collects, and returns free memory to the system

	stop context.CancelFunc
	wg   sync.WaitGroup
}

// NewHeadroom returns the Headroom of a process with the given limit.
func NewHeadroom(limit Limit) *Headroom {
	return &Headroom{floor: min(busyHeadroom, int64(limit)/8), live: liveBytes, setPercent: debug.SetGCPercent, release: debug.FreeOSMemory}
}

func liveBytes() (sum int64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		sum += int64(s.Value.Uint64())
	}
	return sum
}

// Open follows the collections until Close.
func (h *Headroom) Open(ctx context.Context) {
	ctx, h.stop = context.WithCancel(ctx)
	h.setPercent(gcPercent)
	h.wg.Go(func() { h.follow(ctx, nextCollection) })
}

func (h *Headroom) Close() {
	h.stop()
	h.wg.Wait()
}

// nextCollection returns a channel that gets a signal after the next garbage collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{}, 1)
	runtime.AddCleanup(new(*byte), func(done chan struct{}) { notify.Signal(done) }, done)
	return done
}

func (h *Headroom) follow(ctx context.Context, next func() <-chan struct{}) {
	var last time.Time        // of the last collection
	var calm <-chan time.Time // nil while the process is not busy
	percent := gcPercent
	for collected := next(); ; {
		select {
		case <-collected:
			if collected = next(); calm != nil || time.Since(last) < busyGap {
				calm, percent = time.After(calmGap), h.adjust(percent)
			}
			last = time.Now()
		case <-calm:
			calm, last = nil, time.Time{}
			if percent != gcPercent {
				percent = gcPercent
				h.setPercent(percent)
				h.release()
			}
		case <-ctx.Done():
			return
		}
	}
}

// adjust returns the percentage for a busy process, and sets it. That stops the world, so it changes only in steps.
func (h *Headroom) adjust(percent int) int {
	const minHeap = 4 << 20 // Go lets any heap grow as if it had this size
	wanted := max(1, int(100*h.floor/max(h.live(), minHeap))/gcPercent) * gcPercent
	if wanted != percent {
		h.setPercent(wanted)
	}
	return wanted
}
