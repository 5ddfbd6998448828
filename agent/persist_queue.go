package agent

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
)

// fileQueue batches file updates, so that those of many requests are written to disk together.
// If a file is updated several times, the last update wins.
type fileQueue struct {
	mu   sync.Mutex // guards next
	next *fileGroup // nil if nothing is queued
	disk sync.Mutex // held while a group is written
	// closed is guarded by disk. After a move, another Local in this process owns the files, while a late request may still arrive here.
	closed bool
}

var errClosed = fault.Newf(fault.Unavailable, "the agent is shutting down or restarting: repeat the request when it runs again")

// fileGroup is a group of changes that are written together.
type fileGroup struct {
	queue *fileQueue
	files map[string][]byte // by path; nil removes the file
	done  bool
	err   error
}

// put queues data to be written to path. If data is nil, the file is removed instead.
func (q *fileQueue) put(path string, data []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &fileGroup{queue: q, files: make(map[string][]byte)}
	}
	q.next.files[path] = data
}

// group returns the queued changes. The caller must still hold the lock that it held while calling put.
func (q *fileQueue) group() *fileGroup {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.next
}

// flush writes all queued changes. It has the same locking requirement as group.
func (q *fileQueue) flush() error { return q.group().wait() }

// close writes the queued changes, and makes all later ones fail.
func (q *fileQueue) close() {
	_ = q.flush() // the requests that wait for these changes get the error
	q.disk.Lock()
	defer q.disk.Unlock()
	q.closed = true
}

// wait blocks until the group is on disk or the write has failed. The first caller performs the
// write, and all callers share its result.
func (g *fileGroup) wait() error {
	if g == nil {
		return nil
	}
	g.queue.disk.Lock()
	defer g.queue.disk.Unlock()
	if !g.done {
		g.queue.mu.Lock()
		g.queue.next = nil
		g.queue.mu.Unlock()
		g.done, g.err = true, errClosed
		if !g.queue.closed {
			g.err = g.write()
		}
		g.files = nil
	}
	return g.err
}

// write applies the changes to disk. Checks are written before services and removed after them,
// so that a power failure never leaves a service without its checks.
func (g *fileGroup) write() error {
	checks, services := make(map[string][]byte), make(map[string][]byte)
	var goneChecks, goneServices []string
	for _, path := range slices.Sorted(maps.Keys(g.files)) {
		data, service := g.files[path], filepath.Base(filepath.Dir(path)) == servicesDir
		switch {
		case service && data == nil:
			goneServices = append(goneServices, path)
		case service:
			services[path] = data
		case data == nil:
			goneChecks = append(goneChecks, path)
		default:
			checks[path] = data
		}
	}
	if err := durable.WriteFiles(checks); err != nil {
		return err
	}
	if err := errors.Join(durable.WriteFiles(services), durable.Remove(goneServices...)); err != nil {
		return err
	}
	return durable.Remove(goneChecks...)
}
