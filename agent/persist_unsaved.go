package agent

import (
	"context"
	"errors"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
)

// An operator takes a machine out of DNS to repair its disk, so such a change must not depend on that disk. Maintenance, the
// deregistration of a service and the status of a TTL check are therefore applied and sent whatever the disk does. If their files
// cannot be written, the request fails with errUnsaved, and the agent repeats the write. Other changes are rolled back instead.

// diskWait is how long a request waits for the files of a change that is in effect.
const diskWait = 5 * time.Second

var (
	errUnsaved   = errors.New("the change is in effect, but lost at a restart")
	errDiskHangs = errors.New("the disk of data_dir does not respond")
)

// insist makes the queue repeat the staged changes until they are on disk. It has the same locking requirement as group.
func (q *fileQueue) insist() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.staged.insists = true
}

// owed returns the content of a file that is unsaved, or that will be if the present write fails. q.mu must be held.
func (q *fileQueue) owed(path string) (data []byte, ok bool) {
	if data, ok = q.unsaved[path]; !ok && q.writing != nil && q.writing.insists {
		data, ok = q.writing.files[path]
	}
	return data, ok
}

// putAgain queues a file if an earlier change of it is not on disk yet, so that the caller can wait for that change.
func (q *fileQueue) putAgain(path string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next.has(path) {
		q.staged.files[path] = q.next.files[path] // the group may start before the caller asks for it
	} else if data, owed := q.owed(path); owed {
		q.staged.files[path] = data
	}
}

// has reports whether g, which may be nil, changes a file. The queue's mu must be held.
func (g *fileGroup) has(path string) (ok bool) {
	if g != nil {
		_, ok = g.files[path]
	}
	return ok
}

// retry queues the unsaved files, and returns the queued changes.
func (q *fileQueue) retry() *fileGroup {
	q.mu.Lock()
	defer q.mu.Unlock()
	for path, data := range q.unsaved {
		q.enqueue(path, data)
	}
	return q.groupLocked()
}

// keepRetrying writes the unsaved files until they are on disk, or until ctx is done.
func (r *registrar) keepRetrying(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.files.queue.failed:
		}
		if sleep.For(ctx, durable.RetryPause) {
			r.mu.Lock() // the group must not take half of a request's files along
			r.files.queue.retry().start()
			r.mu.Unlock()
		}
	}
}

// waitBriefly is like wait, but gives up after diskWait. The write goes on.
func (g *fileGroup) waitBriefly() error {
	if g == nil {
		return nil
	}
	g.start()
	select {
	case <-g.done:
		return g.err
	case <-time.After(diskWait):
		return errDiskHangs
	}
}

// waitInEffect waits for the files of a change that stays in effect even if they are not written.
func (g *fileGroup) waitInEffect() error {
	err := g.waitBriefly()
	if err == nil || errors.Is(err, errClosed) {
		return err
	}
	return fault.Newf(fault.Unavailable, "%w, until the agent has saved it; it keeps trying: %w", errUnsaved, err)
}

// lastFailure returns why some files are unsaved, or nil.
func (q *fileQueue) lastFailure() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	insists := func(g *fileGroup) bool { return g != nil && g.insists }
	switch {
	case q.writing != nil && time.Since(q.began) >= diskWait && (insists(q.writing) || insists(q.next)):
		return errDiskHangs
	case len(q.unsaved) > 0:
		return q.cause
	}
	return nil
}

// HasUnsavedMaintenance reports whether a restart would end a maintenance of this node or of one of its services.
func (l *Local) HasUnsavedMaintenance() bool {
	for id, c := range l.Checks() {
		if c.IsMaintenance() && l.reg.files.queue.lacks(l.reg.files.checkPath(id)) {
			return true
		}
	}
	return false
}

// lacks reports whether a file is queued, or owed.
func (q *fileQueue) lacks(path string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, owed := q.owed(path)
	return owed || q.next.has(path)
}
