package gossip

import (
	"container/list"
	"sync"
)

// Failed and left members count against Config.MaxMembers, because each join transfers them too (see maxStream). Where machines are
// replaced often, they would fill the pool before their timeouts end. A new member therefore takes the place of the member that has been
// gone the longest. Each agent decides that for itself, as it does with the timeouts. Servers are exempt, because the leader removes a
// forgotten server from raft.

// evictions holds the members that the filter has dropped and that serf still lists. It has its own lock, because serf reads it with
// the lock of its members held.
type evictions struct {
	mu    sync.Mutex
	names map[string]bool
}

// has reports whether serf must forget a member. e may be nil.
func (e *evictions) has(name string) bool {
	if e == nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.names[name]
}

// add records an eviction, unless limit evictions wait already.
func (e *evictions) add(name string, limit int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.names) >= limit {
		return false
	}
	e.names[name] = true
	return true
}

func (e *evictions) remove(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.names, name)
}

// retain removes the members that serf no longer lists.
func (e *evictions) retain(members map[string]Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name := range e.names {
		if _, listed := members[name]; !listed {
			delete(e.names, name)
		}
	}
}

// evictOldest makes room for a new member, and reports whether that was possible. The caller holds f.mu.
func (f *memberFilter) evictOldest() bool {
	oldest := f.gone.Front()
	if oldest == nil {
		return false
	}
	name := oldest.Value.(string)
	if !f.evicted.add(name, max(1, f.max/4)) { // serf forgets them within its ReapInterval
		return false
	}
	f.drop(name)
	return true
}

// noteStatus sets the status of a record, and its place in f.gone. The caller holds f.mu.
func (f *memberFilter) noteStatus(name string, r *record, status Status) {
	r.status = status
	switch {
	case status != StatusFailed && status != StatusLeft:
		r.unlist(&f.gone)
	case r.place == nil && !r.reports:
		r.place = f.gone.PushBack(name)
	}
}

func (r *record) unlist(gone *list.List) {
	if r.place != nil {
		gone.Remove(r.place)
		r.place = nil
	}
}
