package chance

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var seed = flag.Uint64("seed", 1, "")

// TestChance prints a hash of what timers, selects, math/rand and maps have decided.
func TestChance(t *testing.T) {
	runtime.Replay(*seed)
	sum := sha256.New()
	synctest.Test(t, func(t *testing.T) {
		ready := make(chan int)
		close(ready)
		pointers, values, texts := map[*int]int{}, map[any]int{}, map[string]int{}
		var shared sync.Map
		var all sync.WaitGroup
		for i := range 300 {
			all.Go(func() {
				for range 5 {
					time.Sleep(time.Duration(rand.N(3)) * time.Minute)
					select {
					case <-ready:
						pointers[new(i)], texts[fmt.Sprint(rand.Int())] = i, i
					case <-ready:
						values[struct{ to *int }{new(i)}], values[[2]*int{new(i)}] = i, i
					}
					shared.Store(new(i), i)
					runtime.SetFinalizer(new([64]byte), func(*[64]byte) {})
					runtime.AddCleanup(new([64]byte), func(int) {}, 0)
					runtime.Gosched()
				}
			})
		}
		all.Wait()
		var mu sync.Mutex
		done := false
		all.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			done = true
		})
		for seen := false; !seen; { // ends only if it is preempted
			mu.Lock()
			seen = done
			mu.Unlock()
			fmt.Fprintln(sum, seen)
		}
		all.Wait()
		for _, i := range pointers {
			fmt.Fprintln(sum, i)
		}
		for key, i := range values {
			fmt.Fprintln(sum, i, values[key])
		}
		for _, i := range shared.Range {
			fmt.Fprintln(sum, i)
		}
		for key := range texts {
			fmt.Fprintln(sum, key)
		}
	})
	fmt.Printf("%x\n", sum.Sum(nil))
}
