package dnsserver

import (
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// The fast path does not know whether a name is private, or which servers are asked for it. It serves a cached outside answer only if
// the slow path has passed that answer to a client, and nothing that could send the name elsewhere has changed since.

// routingVersion identifies all that decides where a name goes. Version 0 approves nothing.
type routingVersion uint64

// routingVersion returns the present version. The slow path calls it before it decides where a name goes.
func (s *Server) routingVersion(live *live) routingVersion {
	if live.packed == nil {
		return 0
	}
	own := s.fast.source.Validity("")
	version := s.fast.routing.version(&own, s.fast.elapsed(time.Now()))
	if s.live.Load() != live { // a reload has overtaken the query
		return 0
	}
	return version
}

// approve lets the fast path repeat an answer that the slow path passes to a client with no change but its size.
func (v routingVersion) approve(a *recurse.Answer) {
	if a.Msg == nil || isReverse(a.Msg.Question[0].Name) {
		return
	}
	for _, rr := range a.Msg.Answer {
		if alias, ok := rr.(*dns.CNAME); ok && isReverse(alias.Target) {
			return
		}
	}
	a.Approve(uint64(v))
}

// approved returns the outside answer that the fast path may give to a query. own is the validity of the local datacenter.
func (s *Server) approved(q *fastpath.Query, from client, own *view.Validity, now time.Time) (recurse.Encoded, bool) {
	if q.Flags&fastpath.FlagRD == 0 {
		return recurse.Encoded{}, false
	}
	key := recurse.Key{
		Name: q.Name(), Type: q.Type, Class: dns.ClassINET, CD: q.Flags&fastpath.FlagCD != 0, DO: q.DO, Subnet: q.SubnetOption(),
	}
	hit, ok := s.recursor.Approved(&key, uint64(s.fast.routing.version(own, s.fast.elapsed(now))), now)
	return hit, ok && s.recursor.Allows(from.addr)
}

// isReverse reports whether a name belongs to an address. The catalog may come to own it without a change of the version.
func isReverse(name string) bool {
	name = catalog.Fold(name)
	return dnszone.Within(name, "in-addr.arpa.") || dnszone.Within(name, "ip6.arpa.")
}

// routing counts the changes that may send an outside name elsewhere.
type routing struct {
	changes atomic.Uint32
	// zones holds the list of zones that followZones has read. Each change of the list replaces it with a new, empty one.
	zones       atomic.Pointer[dnszone.List]
	listChanged chan struct{}
}

// changed takes note of a change in the local datacenter.
func (r *routing) changed(s view.Subject) {
	switch s {
	case view.ZonesSubject():
		r.zones.Store(new(dnszone.List))
		select {
		case r.listChanged <- struct{}{}:
		default:
		}
	case view.ZoneSubject(s.Name):
	case view.SerialSubject(s.Name):
		if z, ok := r.zones.Load().Closest(s.Name); ok && z.Name == s.Name && !z.FallThrough {
			return // none of its names has an outside answer
		}
	default:
		return
	}
	r.changes.Add(1)
}

// version returns the version at a time since fast.start. It also changes once in each Validity.Touch, so that the slow path keeps
// the subscription of a zone that falls through.
func (r *routing) version(own *view.Validity, clock time.Duration) routingVersion {
	changes := r.changes.Load() + 1
	if own.Touch > 0 {
		changes += uint32(clock / own.Touch)
	}
	return routingVersion(changes)<<32 | routingVersion(uint32(own.Stamp(false)))
}

// watchZones drops the cached answers below each zone that appears, changes or goes. It returns when the server closes.
func (s *Server) watchZones() {
	r := &s.fast.routing
	var known map[string]dnszone.Listed
	for {
		pending := r.zones.Load()
		list := s.deps.Source.Zones(s.fast.noWait)
		var retry <-chan time.Time
		if list.Unknown() { // nothing reports the end of a replay
			retry = time.After(time.Second)
		} else {
			known = s.flushChanged(known, list)
			r.zones.CompareAndSwap(pending, list)
		}
		select {
		case <-s.ctx.Done():
			return
		case <-r.listChanged:
		case <-retry:
		}
	}
}

// flushChanged flushes the zones in which a list differs from the known ones, and returns the list's zones by name.
func (s *Server) flushChanged(known map[string]dnszone.Listed, list *dnszone.List) map[string]dnszone.Listed {
	now := map[string]dnszone.Listed{}
	var changed []string
	if list != nil {
		for _, z := range slices.Concat(list.Zones, list.Forwarded) {
			now[z.Name] = z
			if !reflect.DeepEqual(known[z.Name], z) {
				changed = append(changed, z.Name)
			}
			delete(known, z.Name)
		}
	}
	for name := range known {
		changed = append(changed, name)
	}
	if len(changed) > 0 {
		s.recursor.Flush(changed...)
	}
	return now
}

// Flush removes the cached outside answers for a name and all below it. It returns their number.
func (s *Server) Flush(name string) int { return s.recursor.Flush(name) }
