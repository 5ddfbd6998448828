package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// outcome is the result of one run of the simulation. The zero value means that the run has passed.
type outcome struct {
	broken []string // the promises that the judge has named
	err    error    // the run has no verdict
	cpu    time.Duration
}

func (o outcome) passed() bool { return len(o.broken) == 0 && o.err == nil }

func (o outcome) String() string {
	if o.err != nil {
		return o.err.Error()
	}
	return "breaks " + strings.Join(o.broken, ", ")
}

// search looks for a seed that finds the fault of one patch.
type search struct {
	promises []string // those that the patch breaks
	first    uint64   // the first seed
	jobs     int
	limit    time.Duration // no seed begins when the runs with the patch have used this much CPU time

	patched   func(ctx context.Context, seed uint64) outcome // draws the seed's plan, and keeps it if it fails
	unpatched func(ctx context.Context, seed uint64) outcome // follows that kept plan
	ignored   func(seed uint64, why string)                  // reports a failure that does not count; called by one goroutine at a time
}

// result is a row of the table.
type result struct {
	promise string // the broken promise; empty if the fault was not found
	seed    uint64
	cpu     time.Duration // of the runs with the patch
	tried   int           // the seeds that have run to their end
	others  int           // those among them whose failure does not count
}

// run tries seeds in their order until one has found the fault, the limit is reached, or ctx is done.
func (s search) run(ctx context.Context) (r result) {
	next := s.first
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex // guards r and next
	var workers sync.WaitGroup
	for range s.jobs {
		workers.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for ctx.Err() == nil && r.cpu < s.limit {
				seed := next
				next++
				mu.Unlock()
				with := s.patched(ctx, seed)
				promise, other := s.judge(ctx, seed, with)
				mu.Lock()
				if ctx.Err() != nil {
					return // the run was cut short, or another seed was first
				}
				r.tried, r.cpu = r.tried+1, r.cpu+with.cpu
				if other != "" {
					r.others++
					s.ignored(seed, other)
				}
				if promise != "" {
					r.promise, r.seed = promise, seed
					cancel()
				}
			}
		})
	}
	workers.Wait()
	return r
}

// judge returns the promise by which a seed finds the fault, or why its failure does not count. Both are empty if the seed passes.
func (s search) judge(ctx context.Context, seed uint64, with outcome) (promise, other string) {
	i := slices.IndexFunc(with.broken, func(name string) bool { return slices.Contains(s.promises, name) })
	switch {
	case with.passed():
		return "", ""
	case i < 0:
		return "", with.String()
	}
	if without := s.unpatched(ctx, seed); !without.passed() {
		return "", fmt.Sprintf("%s, but without the patch its plan %s", with, without)
	}
	return with.broken[i], ""
}
