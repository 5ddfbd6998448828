// Package tasks runs goroutines until their owner closes.
package tasks

import "sync"

// Group is a sync.WaitGroup that refuses new tasks once it is stopped, so that no task can start during or after Wait. The zero value
// is ready for use.
type Group struct {
	mu      sync.Mutex
	stopped bool
	wg      sync.WaitGroup
}

// Go starts f in a goroutine, unless the group is stopped. It reports whether it started f.
func (g *Group) Go(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return false
	}
	g.wg.Go(f)
	return true
}

// Add counts a task that the caller runs itself, unless the group is stopped. If Add returns true, the task must call Done.
func (g *Group) Add() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return false
	}
	g.wg.Add(1)
	return true
}

// Done ends a task that Add has counted.
func (g *Group) Done() { g.wg.Done() }

// Stop makes Go and Add refuse new tasks. Running tasks continue.
func (g *Group) Stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopped = true
}

// Wait stops the group and waits for its tasks.
func (g *Group) Wait() {
	g.Stop()
	g.wg.Wait()
}
