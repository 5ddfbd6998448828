package push

import (
	"sync"
	"time"
)

// writeState is a connection's scheduling state in the writer pool.
type writeState uint8

const (
	idle   writeState = iota
	queued            // waiting for a writer
	busy              // being flushed by a writer
	dirty             // being flushed, and more events have arrived since
)

// writers is a small pool of goroutines that send events on all connections. A writer that
// blocks on a slow agent is replaced by a new one.
type writers struct {
	wg sync.WaitGroup

	mu     sync.Mutex
	more   *sync.Cond
	queue  []*conn
	closed bool
}

func (w *writers) open(n int) {
	w.more = sync.NewCond(&w.mu)
	for range n {
		w.wg.Go(w.run)
	}
}

func (w *writers) close() {
	w.mu.Lock()
	w.closed = true
	w.more.Broadcast()
	w.mu.Unlock()
	w.wg.Wait()
}

// add queues a connection that has new events.
func (w *writers) add(c *conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch c.writeState {
	case idle:
		w.push(c)
	case busy:
		c.writeState = dirty
	}
}

func (w *writers) push(c *conn) {
	c.writeState, c.queuedAt = queued, time.Now()
	w.queue = append(w.queue, c)
	w.more.Signal()
}

// backlog returns the length of the queue, and how long its first connection has waited.
func (w *writers) backlog() (int, time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) == 0 {
		return 0, 0
	}
	return len(w.queue), time.Since(w.queue[0].queuedAt)
}

// done releases c after a flush. It requeues c if new events have arrived or if more is true.
func (w *writers) done(c *conn, more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if more || c.writeState == dirty {
		w.push(c)
		return
	}
	c.writeState = idle
}

// next dequeues a connection, blocking if necessary. It returns nil when the writer should exit:
// the queue is empty and either the pool is closed or the writer has been replaced.
func (w *writers) next(replaced bool) *conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) == 0 {
		if w.closed || replaced {
			return nil
		}
		w.more.Wait()
	}
	c := w.queue[0]
	w.queue[0] = nil
	if w.queue = w.queue[1:]; len(w.queue) == 0 {
		w.queue = nil
	}
	c.writeState = busy
	return c
}

func (w *writers) run() {
	const keep = 256 << 10 // largest buffer to retain; only an unusually large update needs more
	var (
		buf      []byte
		mu       sync.Mutex // guards writing and replaced
		writing  *conn
		replaced bool
	)
	// A blocked write may take up to writeTimeout, so another writer is started.
	blocked := time.AfterFunc(writeTimeout, func() {
		mu.Lock()
		defer mu.Unlock()
		if writing == nil {
			return
		}
		_ = writing.SetWriteDeadline(time.Now().Add(writeTimeout)) // if it fails, the write fails too
		if !replaced {
			replaced = true
			w.wg.Go(w.run)
		}
	})
	turnTo := func(c *conn) (wasReplaced bool) {
		mu.Lock()
		defer mu.Unlock()
		writing = c
		return replaced
	}
	defer blocked.Stop()
	for {
		c := w.next(turnTo(nil))
		if c == nil {
			return
		}
		var err error
		buf, err = c.flush(buf, func(b []byte) error {
			turnTo(c)
			blocked.Reset(blockedAfter)
			_, err := c.Write(b)
			turnTo(nil)
			if !blocked.Stop() && err == nil {
				err = c.SetWriteDeadline(time.Time{})
			}
			return err
		})
		if err != nil {
			_ = c.Close() // unblocks its reader, which ends the session
			continue      // c stays busy, so no writer picks it up again
		}
		if cap(buf) > keep {
			buf = nil
		}
		w.done(c, false)
	}
}
