// Package future runs a function in the background and hands its result, or its panic, to the caller.
package future

import (
	"fmt"
	"runtime/debug"
	"sync"
)

// Go runs f in a goroutine of wg, and returns a function that waits for f's result. If f panics, wait panics too, so that the
// caller's goroutine can recover.
func Go[T any](wg *sync.WaitGroup, f func() T) (wait func() T) {
	var result T
	var panicked string
	done := make(chan struct{})
	wg.Go(func() {
		defer close(done)
		defer func() {
			if v := recover(); v != nil {
				panicked = fmt.Sprintf("%v\n%s", v, debug.Stack())
			}
		}()
		result = f()
	})
	return func() T {
		<-done
		if panicked != "" {
			panic(panicked)
		}
		return result
	}
}
