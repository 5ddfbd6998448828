package chance

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seed  = flag.Uint64("seed", 1, "")
	noise = flag.Int("noise", 0, "varies what must not matter: addresses, and the locks of the standard library")
)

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
		for i := range 50 {
			all.Go(func() { // a select with two timers, in either order of their addresses
				a, b := time.NewTimer(time.Hour), time.NewTimer(time.Hour)
				if *noise>>(i%2)&1 == 1 {
					a, b = b, a
				}
				a.Reset(time.Second)
				b.Reset(time.Minute)
				select {
				case <-a.C:
				case <-b.C:
				}
				fmt.Fprintln(sum, i)
			})
		}
		all.Wait()
		var mu sync.Mutex
		count, logger := 0, log.New(io.MultiWriter(), "", 0)
		for i := range 1000 {
			all.Go(func() { // a race that only a yield between the two locks shows
				mu.Lock()
				seen := count
				mu.Unlock()
				for range *noise {
					logger.Print(i)
				}
				mu.Lock()
				count = seen + 1
				mu.Unlock()
				fmt.Fprintln(sum, i, seen)
			})
		}
		if all.Wait(); count < 1000 {
			fmt.Println("lost an update")
		}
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
