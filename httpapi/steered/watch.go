package steered

import (
	"cmp"
	"context"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/view"
)

const (
	// lookupTimeout bounds the lookups for one result.
	lookupTimeout = 2 * time.Second
	// recheck is how often a watch polls for changes that the views do not announce: staleness, lost datacenters and ACL
	// permissions. The polling also keeps the subscriptions alive.
	recheck = time.Second
	// listPause is the least time between two refreshes of a watch on all names, since each refresh looks at every name.
	listPause = 200 * time.Millisecond
	// maxVersions limits the number of distinct queries whose last index is remembered between requests. An evicted query gets a
	// new, higher index at its next request.
	maxVersions = 1 << 16
)

// A moment orders requests and refreshes. A refresh serves all requests that have come before it began.
type moment uint64

// now returns a moment after all earlier ones.
func (h *Handler) now() moment { return moment(h.clock.Add(1)) }

// version is the hash and index of a question's latest result.
type version struct {
	sum   digest
	index uint64
}

// watch holds the current result for all requests with the same question. One of the blocked requests, the keeper, refreshes the
// result.
type watch struct {
	q       *question
	wake    chan struct{} // signals that a watched service has changed
	keeper  chan struct{} // lock held by the request that waits for changes
	working lock          // held during a refresh
	covers  moment        // the result has all changes before this; guarded by working

	// Handler.mu guards these.
	users    int
	subjects map[view.Subject]bool // watched services; true if looked up since the last dropUnread
	res      *result
	next     chan struct{} // closed when the index of res changes
}

// await returns the result for q once its index differs from the client's index (known), or when the wait time is over. It returns
// at once for an index from another agent, because that index does not identify the result that the client has.
func (h *Handler) await(ctx context.Context, q *question, known uint64, wait time.Duration) (*result, error) {
	h.listen.Do(func() { h.deps.Views.OnChange(h.changed) })
	w := h.join(q)
	defer h.leave(w)
	if err := h.refresh(ctx, w, 0); err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		res, next := h.current(w)
		if res.index != known || res.err != nil || waiting.Err() != nil {
			return res, ctx.Err()
		}
		select {
		case w.keeper <- struct{}{}:
			h.keep(waiting, w, next)
			<-w.keeper
		case <-next:
			cpu.Pace(ctx) // all readers of the result wake at once
		case <-waiting.Done():
		}
	}
}

// keep refreshes a watch whenever its result may have changed, until next is closed or ctx is done.
func (h *Handler) keep(ctx context.Context, w *watch, next <-chan struct{}) {
	timer := time.NewTimer(recheck)
	defer timer.Stop()
	for {
		pause := recheck
		if res, _ := h.current(w); !res.until.IsZero() {
			pause = min(pause, max(time.Until(res.until), time.Millisecond))
		}
		timer.Reset(pause)
		select {
		case <-w.wake:
		case <-timer.C:
		case <-next:
			return
		case <-ctx.Done():
			return
		}
		cpu.Pace(ctx)    // one change can wake many watches
		woken := h.now() // another watch may refresh the same listing during the pause
		ended := w.q.Form.CoversAll() && !sleep.For(ctx, listPause)
		if ended || h.refresh(ctx, w, woken) != nil {
			w.signal() // make the next keeper retry the refresh
			return
		}
	}
}

// refresh updates w's result to include all changes made before the call. Concurrent callers share one computation. If woken is not
// 0, a list needs only the changes before that moment.
func (h *Handler) refresh(ctx context.Context, w *watch, woken moment) error {
	arrived := h.now()
	if !w.working.take(ctx) {
		return ctx.Err()
	}
	defer w.working.release()
	if w.covers > arrived {
		return nil
	}
	begun := h.now()
	old, _ := h.current(w)
	if old != nil && w.q.Form != Shares && h.deps.Rights != nil {
		// Lookups use expired rights while they are being renewed. Wait here, so that a deleted token gets no further change.
		renewing, cancel := context.WithTimeout(ctx, lookupTimeout)
		_, _ = h.deps.Rights(renewing, w.q.Client.Datacenter, w.q.Token) // the lookups report the outcome
		cancel()
	}
	if w.q.Form.CoversAll() {
		h.reading(w, anyService())
		since := cmp.Or(woken, begun)
		res := h.computeAll(ctx, w.q, since, old)
		if res == nil {
			return ctx.Err()
		}
		w.covers = max(w.covers, since)
		if res != old {
			h.publish(w, res)
		}
		return nil
	}
	request, covered := ctx, w.covers
	w.covers, ctx = begun, deadline.Detach(ctx) // other requests get this result too
	if old != nil {
		checking, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		if h.holds(checking, w.q, old) {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	res := h.compute(ctx, request, w.q, func(s view.Subject) { h.reading(w, s) })
	if res.err != nil && request.Err() != nil { // the error may be this request's own
		w.covers = covered
		return request.Err()
	}
	h.publish(w, res)
	return nil
}

// publish stores res in w and assigns its index. If the content has changed, res gets a new index and the blocked requests wake up.
func (h *Handler) publish(w *watch, res *result) {
	h.mu.Lock()
	defer h.mu.Unlock()
	v, known := h.versions[w.q.key]
	if w.res != nil {
		v = version{w.res.sum, w.res.index}
	}
	if v.sum != res.sum {
		v = version{res.sum, h.nextIndex(w.q.Form, v.index)}
		close(w.next)
		w.next = make(chan struct{})
	}
	for key := range h.versions {
		if known || len(h.versions) < maxVersions {
			break
		}
		delete(h.versions, key)
	}
	h.versions[w.q.key], res.index, w.res = v, v.index, res
	h.dropUnread(w)
}

// nextIndex returns an index above last. An index is the Unix time, so that indexes keep growing across restarts. The steered port
// counts milliseconds, because APISIX cannot send back 16 digits. The caller holds h.mu.
func (h *Handler) nextIndex(form Form, last uint64) uint64 {
	if form != Shares {
		return max(last+1, uint64(max(time.Now().UnixMilli(), 0)))
	}
	h.index = max(h.index+1, uint64(max(time.Now().UnixMicro(), 0)))
	return h.index
}

// anyService is the subject of the watches that the change of any service wakes.
func anyService() view.Subject { return view.Subject{Kind: view.KindService} }

func (h *Handler) current(w *watch) (*result, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return w.res, w.next
}

func (h *Handler) join(q *question) *watch {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := h.watches[q.key]
	if w == nil {
		w = &watch{
			q: q, wake: make(chan struct{}, 1), keeper: make(chan struct{}, 1), working: make(lock, 1),
			subjects: map[view.Subject]bool{}, next: make(chan struct{}),
		}
		h.watches[q.key] = w
	}
	w.users++
	return w
}

func (h *Handler) leave(w *watch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.users--; w.users == 0 {
		delete(h.watches, w.q.key)
		for s := range w.subjects {
			w.subjects[s] = false
		}
		h.dropUnread(w)
	}
}

// reading subscribes w to changes of s. It must be called before s is looked up, so that no change is missed.
func (h *Handler) reading(w *watch, s view.Subject) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readers[s] == nil {
		h.readers[s] = map[*watch]struct{}{}
	}
	h.readers[s][w], w.subjects[s] = struct{}{}, true
}

// dropUnread unsubscribes w from the services that it has not looked up since the previous call. The caller holds h.mu.
func (h *Handler) dropUnread(w *watch) {
	for s, read := range w.subjects {
		if read {
			w.subjects[s] = false
			continue
		}
		delete(w.subjects, s)
		delete(h.readers[s], w)
		if len(h.readers[s]) == 0 {
			delete(h.readers, s)
		}
	}
}

func (h *Handler) changed(_ string, s view.Subject) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for w := range h.readers[s] {
		w.signal()
	}
	if s.Kind == view.KindService {
		for w := range h.readers[anyService()] {
			w.signal()
		}
	}
}

func (w *watch) signal() {
	notify.Signal(w.wake)
}
