package cpu

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

// scan starts a scan without an end. Each of its quanta lasts until end is called with its name. The result ends the request.
func (b *bench) scan(name string, size int) context.CancelFunc {
	ctx, cancel := context.WithCancel(b.t.Context())
	b.wg.Go(func() {
		_, err := Scan(b.Admit(ctx, Read), size, func(t *Turn) (int, error) {
			for b.work(name)(); t.Spend(quantum) == nil; {
				b.work(name)()
			}
			return 0, nil
		})
		if !errors.Is(err, context.Canceled) {
			b.t.Errorf("Scan(%s) = %v, want the end of its request", name, err)
		}
	})
	synctest.Wait()
	return cancel
}

func (b *bench) runs(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ends[name] != nil
}

func TestScanGivesUpItsTurn(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		defer b.scan("slow", 4*quantum)()
		b.ask(Read, 4*quantum, "list")
		quanta := 0
		for ; !b.runs("list") && quanta < 100; quanta++ {
			b.end("slow")
		}
		if quanta > 10 || b.runs("slow") {
			t.Fatalf("a list of 4 quanta has waited for %d quanta of a scan, want at most 10, and the scan to pause", quanta)
		}
		b.end("list")
		if !b.runs("slow") {
			t.Error("the scan does not go on after the list")
		}
	})
}

func TestShortScanTakesATurnWhenItProvesLong(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		b.ask(Read, Long, "list")
		cancel := b.scan("slow", 0)
		b.wantRunning("list slow")
		b.end("slow")
		b.wantRunning("list")
		cancel()
		synctest.Wait()
		if n := b.Waiting(Read); n != 0 {
			t.Errorf("%d scans wait after their request has ended", n)
		}
	})
}

func TestCrowdOfScansDoesNotAllBegin(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		for i := range 3 * fewPaused {
			defer b.scan(fmt.Sprint("s", i), maxPaused/fewPaused)()
		}
		begun := map[string]bool{}
		for range 3000 {
			b.mu.Lock()
			name := b.started[len(b.started)-1]
			b.mu.Unlock()
			begun[name] = true
			b.end(name)
		}
		if len(begun) != fewPaused+1 {
			t.Errorf("%d scans have begun, want one that runs and %d paused ones", len(begun), fewPaused)
		}
	})
}
