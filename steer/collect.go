package steer

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
)

// Lookup returns a target. It must return soon after ctx is done.
type Lookup func(ctx context.Context) Target

// Collect chooses among a first target and further ones that must be looked up. It starts all lookups
// at the same time, so that distances do not add up, and waits only for those that can change the
// outcome. If the first target decides, it starts none.
func Collect(ctx context.Context, p Policy, first Target, further []Lookup) Choice {
	targets := []Target{first}
	decided := func() bool { return !p.All && targets[len(targets)-1].usable() }
	if decided() || len(further) == 0 {
		return Choose(p, targets)
	}
	type result struct {
		Target
		panicked string
	}
	results := make([]chan result, len(further))
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, look := range further {
		results[i] = make(chan result, 1)
		wg.Go(func() {
			defer func() {
				if v := recover(); v != nil {
					results[i] <- result{panicked: fmt.Sprintf("%v\n%s", v, debug.Stack())}
				}
			}()
			results[i] <- result{Target: look(ctx)}
		})
	}
	for i := 0; i < len(results) && !decided(); i++ {
		r := <-results[i]
		if r.panicked != "" {
			panic(r.panicked) // the caller's goroutine has the handler
		}
		targets = append(targets, r.Target)
	}
	return Choose(p, targets)
}
