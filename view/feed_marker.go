package view

import "slices"

// marker tracks the fan-out of changes to subscribers. Subjects with many subscribers are handled
// by a background goroutine, so that they do not delay the commit.
type marker struct {
	now     *fanOut  // fan-out in progress, or nil
	next    []fanOut // queued fan-outs, oldest first
	running bool
	done    Position // position up to which all subscribers have been notified
}

type fanOut struct {
	subject Subject
	index   uint64 // index of the batch that changed the subject
}

// markStep is how many subscribers are notified before the feed's lock is briefly released.
const markStep = 256

// oldest returns the oldest change whose fan-out is unfinished, or nil.
func (m *marker) oldest() *fanOut {
	if m.now == nil && len(m.next) > 0 {
		return &m.next[0]
	}
	return m.now
}

// markChanged notifies a subject's subscribers of a change, in the background if there are many.
func (f *Feed) markChanged(subject Subject) {
	if len(f.subscriptions[subject]) <= markStep {
		for sub := range f.subscriptions[subject] {
			sub.session.markChanged(sub)
		}
		return
	}
	if slices.ContainsFunc(f.marker.next, func(s fanOut) bool { return s.subject == subject }) {
		return
	}
	f.marker.next = append(f.marker.next, fanOut{subject, f.life.Index})
	if !f.marker.running && !f.closed {
		f.marker.running = true
		f.wg.Go(f.runMarker)
	}
}

func (f *Feed) runMarker() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.marker.next) > 0 && !f.closed {
		now := f.marker.next[0]
		f.marker.now, f.marker.next = &now, f.marker.next[1:]
		n := 0
		for sub := range f.subscriptions[now.subject] {
			sub.session.markChanged(sub)
			n++
			if n%markStep == 0 {
				f.mu.Unlock() // let a waiting commit proceed
				f.mu.Lock()
			}
		}
		f.marker.now = nil
		f.settle()
	}
	f.marker.running = false
}

// settle advances marker.done and wakes the sessions that are waiting for this server to catch up.
func (f *Feed) settle() {
	f.marker.done = f.life
	if s := f.marker.oldest(); s != nil {
		f.marker.done.Index = s.index - 1
	}
	for s := range f.waiting {
		s.wake()
	}
}
