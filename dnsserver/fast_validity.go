package dnsserver

import (
	"context"
	"time"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/model/roster"
	"consul.internal/view"
)

// moment checks the validity of packed answers at one point in time. It caches the view state of each datacenter that it reads.
type moment struct {
	f      *fast
	clock  time.Duration // time since f.start
	loaded uint64        // bit i says that stamps[i] is set
	stamps [stampSlots]stamps
}

// stampSlots is the size of a moment's datacenter cache. The cache is direct-mapped: a datacenter's slot is its index modulo
// stampSlots.
const stampSlots = 64

// stamps caches one datacenter's view.Validity.Stamp values for existing and for absent names. id is the datacenter's index.
type stamps struct {
	present, absent uint64
	id              uint16
}

// listSource is the Dependency.Source of an answer that depends on the list of datacenters.
const listSource = maxDatacenters

// reset sets m's time to now and clears its cached datacenter state.
func (m *moment) reset(f *fast, now time.Time) { m.f, m.clock, m.loaded = f, f.elapsed(now), 0 }

// elapsed returns the time from f.start to now, including any time that the machine was suspended. now must come from time.Now.
func (f *fast) elapsed(now time.Time) time.Duration { return f.clock.At(now).Sub(f.start) }

// load reads the state of the datacenter with the given index.
func (m *moment) load(id uint16) view.Validity {
	v := m.f.source.Validity((*m.f.datacenters.Load())[id])
	m.loaded |= 1 << (id % stampSlots)
	m.stamps[id%stampSlots] = stamps{v.Stamp(false), v.Stamp(true), id}
	return v
}

// valid reports whether the slow path would build e's answer from the same data.
func (m *moment) valid(e *fastpath.Entry) bool {
	if m.clock >= e.Expires() {
		return false
	}
	deps := e.Dependencies()
	for i := range deps {
		if d := &deps[i]; !m.f.versions.Unchanged(d) || d.Stamp != m.stamp(d) {
			return false
		}
	}
	return true
}

// stamp returns the current validity stamp of the datacenter, or of the datacenter list, that d depends on.
func (m *moment) stamp(d *fastpath.Dependency) uint64 {
	if d.Source == listSource {
		if l := m.f.listed(m.clock); l != nil {
			return l.stamp
		}
		return 0
	}
	slot := d.Source % stampSlots
	if m.loaded&(1<<slot) == 0 || m.stamps[slot].id != d.Source {
		m.load(d.Source)
	}
	if d.Absent {
		return m.stamps[slot].absent
	}
	return m.stamps[slot].present
}

// datacenterCache caches the result of Deps.Datacenters. The fast path cannot call that function, because it may wait for a server.
type datacenterCache struct {
	roster.List
	stamp uint64        // incremented when the list changes; never 0
	at    time.Duration // when the list was read, relative to fast.start
}

// listingLasts is how long the fast path uses a cached list of datacenters. Once the list expires, one query takes the slow path
// and refreshes it for all names.
const listingLasts = time.Second

// listed returns the cached list of datacenters, or nil if it is missing or expired. clock is the time since f.start.
func (f *fast) listed(clock time.Duration) *datacenterCache {
	if l := f.listing.Load(); l != nil && clock-l.at < listingLasts {
		return l
	}
	return nil
}

// listDatacenters calls Deps.Datacenters for the slow path, and caches the result for the fast path.
func (s *Server) listDatacenters(ctx context.Context) roster.List {
	old := s.fast.listing.Load()
	next := &datacenterCache{List: s.deps.Datacenters(ctx), stamp: 1, at: s.fast.elapsed(time.Now())}
	if ctx.Err() != nil { // the query had no time left to refresh the list
		return next.List
	}
	if old != nil {
		next.stamp = old.stamp
		if !old.Equal(next.List) {
			next.stamp++
		}
	}
	s.fast.listing.CompareAndSwap(old, next) // if this fails, a concurrent call stored an equally recent list
	return next.List
}
