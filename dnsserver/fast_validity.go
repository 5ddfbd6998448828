package dnsserver

import (
	"slices"
	"time"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/view"
)

// moment tells which packed answers are valid at one time. It keeps the state of the datacenters that it has read.
type moment struct {
	f      *fast
	clock  time.Duration // time since f.start
	loaded uint64        // bit i says that stamps[i] is set
	stamps [stampSlots]stamps
}

// stampSlots is how many datacenters a moment keeps. Those whose indexes differ by a multiple of it displace each other.
const stampSlots = 64

// stamps are the results of view.Validity.Stamp for the datacenter with the index id.
type stamps struct {
	present, absent uint64
	id              uint16
}

// listSource is the Dependency.Source of an answer that depends on the list of datacenters.
const listSource = maxDatacenters

// reset moves m to the given time.
func (m *moment) reset(f *fast, now time.Time) { m.f, m.clock, m.loaded = f, f.elapsed(now), 0 }

// elapsed returns the time since f.start, given the result of time.Now. It includes suspends.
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

// stamp returns the present stamp of a dependency's source.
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

// listing is a result of Deps.Datacenters and Deps.Joining. The fast path cannot call them itself, because they may wait
// for a server.
type listing struct {
	names   []string
	joining bool
	stamp   uint64        // changes with names and joining; never 0
	at      time.Duration // since fast.start
}

// listingLasts is how long the fast path uses a listing. After that, one query takes the slow path and renews it for all names.
const listingLasts = time.Second

// listed returns the listing that holds at the given time since f.start, or nil.
func (f *fast) listed(clock time.Duration) *listing {
	if l := f.listing.Load(); l != nil && clock-l.at < listingLasts {
		return l
	}
	return nil
}

// listDatacenters is Deps.Datacenters for the slow path. It keeps the result for the fast path.
func (s *Server) listDatacenters() []string {
	old := s.fast.listing.Load()
	next := &listing{joining: s.deps.Joining(), stamp: 1}
	next.names, next.at = s.deps.Datacenters(), s.fast.elapsed(time.Now())
	if old != nil {
		next.stamp = old.stamp
		if old.joining != next.joining || !slices.Equal(old.names, next.names) {
			next.stamp++
		}
	}
	s.fast.listing.CompareAndSwap(old, next) // a concurrent result is as recent
	return next.names
}
