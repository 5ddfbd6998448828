package agent

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
)

// fileQueue batches file updates, so that those of many requests are written to disk together.
// If a file is updated several times, the last update wins. No lock is held while a group waits for the disk.
type fileQueue struct {
	write  func(files map[string][]byte) error // tests replace it to simulate a disk that hangs
	failed chan struct{}                       // signals that unsaved has files; capacity 1
	wg     sync.WaitGroup

	mu      sync.Mutex        // guards the fields below, and those of the groups until they are done
	staged  fileGroup         // the changes of the request that holds the registrar's lock; group queues them in one step
	next    *fileGroup        // nil if nothing is queued
	writing *fileGroup        // nil if the disk is idle
	began   time.Time         // when the write of that group began
	unsaved map[string][]byte // files of failed groups that must be written again; see persist_unsaved.go
	cause   error             // why the last of those groups has failed
	// After a move, another Local in this process owns the files, while a late request may still arrive here.
	closed bool
}

func newFileQueue() *fileQueue {
	q := &fileQueue{write: writeFiles, failed: make(chan struct{}, 1), unsaved: map[string][]byte{}}
	q.staged.files = map[string][]byte{}
	return q
}

var errClosed = fault.Newf(fault.Unavailable, "the agent is shutting down or restarting: repeat the request when it runs again")

// fileGroup is a group of changes that are written together.
type fileGroup struct {
	queue   *fileQueue
	files   map[string][]byte // by path; nil removes the file
	insists bool              // a failed write is repeated
	started bool
	done    chan struct{} // closed when err is set
	err     error
}

// put stages data to be written to path. If data is nil, the file is removed instead.
func (q *fileQueue) put(path string, data []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.staged.files[path] = data
}

// enqueue adds a file to the next group. q.mu must be held.
func (q *fileQueue) enqueue(path string, data []byte) {
	if q.next == nil {
		q.next = &fileGroup{queue: q, files: make(map[string][]byte), done: make(chan struct{})}
	}
	if _, owed := q.owed(path); owed {
		q.next.insists = true
	}
	delete(q.unsaved, path)
	q.next.files[path] = data
}

// group queues the staged changes, and returns all queued ones. The caller must still hold the lock that it held while calling put.
func (q *fileQueue) group() *fileGroup {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.groupLocked()
}

func (q *fileQueue) groupLocked() *fileGroup {
	for path, data := range q.staged.files {
		q.enqueue(path, data)
	}
	if q.staged.insists && q.next != nil {
		q.next.insists = true
	}
	clear(q.staged.files)
	q.staged.insists = false
	return q.next
}

// flush writes all queued changes. It has the same locking requirement as group, so only the start and the end of the agent use it.
func (q *fileQueue) flush() error { return q.group().wait() }

// close writes the queued changes, and makes all later ones fail.
func (q *fileQueue) close() {
	_ = q.retry().wait() // the requests that wait for these changes get the error
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.wg.Wait()
}

// start has the group written as soon as the disk is idle. g may be nil.
func (g *fileGroup) start() {
	if g == nil {
		return
	}
	q := g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case g.started:
	case q.closed:
		q.next, g.err = nil, errClosed
		close(g.done)
	case q.writing == nil:
		q.writing, q.next, q.began = g, nil, time.Now()
		q.wg.Go(func() { q.run(g) })
	}
	g.started = true
}

// wait blocks until the group is on disk or the write has failed. All callers share the result.
func (g *fileGroup) wait() error {
	if g == nil {
		return nil
	}
	g.start()
	<-g.done
	return g.err
}

// run writes g, and then each group that was started meanwhile.
func (q *fileQueue) run(g *fileGroup) {
	for g != nil {
		g = q.finish(g, q.write(g.files))
	}
}

// finish records the result of g, and returns the group to write next, or nil.
func (q *fileQueue) finish(g *fileGroup, err error) *fileGroup {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil && g.insists {
		maps.Copy(q.unsaved, g.files)
		if q.next != nil {
			for path := range q.next.files {
				delete(q.unsaved, path)
			}
		}
		q.cause = err
		notify.Signal(q.failed)
	}
	g.files, g.err, q.writing = nil, err, nil
	close(g.done)
	if q.next != nil && q.next.started {
		q.writing, q.next, q.began = q.next, nil, time.Now()
	}
	return q.writing
}

// writeFiles applies changes to disk. Checks are written before services and removed after them,
// so that a power failure never leaves a service without its checks.
func writeFiles(files map[string][]byte) error {
	checks, services := make(map[string][]byte), make(map[string][]byte)
	var goneChecks, goneServices []string
	unchanged := map[string]bool{} // by directory
	for _, path := range slices.Sorted(maps.Keys(files)) {
		data, service := files[path], filepath.Base(filepath.Dir(path)) == servicesDir
		switch {
		case data != nil && holds(path, data): // many programs repeat their registration every few seconds
			unchanged[filepath.Dir(path)] = true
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
	for dir := range unchanged { // a process may have died between the rename and its sync
		if err := durable.SyncDir(dir); err != nil {
			return err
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

// holds reports whether the file at path is what writing data would create.
func holds(path string, data []byte) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode() != durable.FileMode || info.Size() != int64(len(data)) {
		return false
	}
	old, err := readBounded(path)
	return err == nil && bytes.Equal(old, data)
}
