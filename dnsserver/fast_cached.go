package dnsserver

import (
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// This file lets the fast path serve cached upstream answers. The fast path does not know whether a name belongs to a private zone,
// or which upstream servers it is routed to. It therefore serves a cached answer only if the slow path has already sent that answer
// to a client, and the routing of names has not changed since.

// routingVersion is a version number for all the state that decides which servers answer a name. Version 0 never lets the fast path
// serve a cached answer.
type routingVersion uint64

// routingVersion returns the current routing version. The slow path must read it before deciding which servers answer a name.
func (s *Server) routingVersion(live *live) routingVersion {
	if live.packed == nil {
		return 0
	}
	own := s.fast.source.Validity("")
	version := s.fast.routing.version(&own, s.fast.elapsed(time.Now()))
	if s.live.Load() != live { // the configuration was reloaded during the query
		return 0
	}
	return version
}

// approve allows the fast path to serve the cached upstream answer a while the routing version is v. The slow path calls it only
// for answers that it sends unmodified, apart from truncation.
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

// approved returns the cached upstream answer for q, if the fast path may serve it to this client. own is the state of the local
// datacenter's view.
func (s *Server) approved(q *fastpath.Query, from client, own *view.Validity, now time.Time) (recurse.EncodedAnswer, bool) {
	if q.Flags&fastpath.FlagRD == 0 {
		return recurse.EncodedAnswer{}, false
	}
	key := recurse.Key{
		Name: q.Name(), Type: q.Type, Class: dns.ClassINET, CD: q.Flags&fastpath.FlagCD != 0, DO: q.DO, Subnet: q.Subnet(),
	}
	hit, ok := s.recursor.Approved(&key, uint64(s.fast.routing.version(own, s.fast.elapsed(now))), now)
	return hit, ok && s.recursor.Allows(from.addr)
}

// isReverse reports whether name is a reverse-lookup name. Upstream answers for such names stay off the fast path, because the
// address can be registered in the catalog without changing the routing version.
func isReverse(name string) bool {
	name = catalog.Fold(name)
	return dnszone.Within(name, "in-addr.arpa.") || dnszone.Within(name, "ip6.arpa.")
}

// routingChanges counts the changes that may affect which servers answer a name outside the agent's domain.
type routingChanges struct {
	changes atomic.Uint32
	// zones holds the list of DNS zones that watchZones last read. When the list changes, zones is reset to a new, empty list until
	// watchZones reads it again.
	zones       atomic.Pointer[dnszone.List]
	listChanged chan struct{}
}

// changed handles a change to s in the local datacenter. It advances the routing version if the change may affect routing.
func (r *routingChanges) changed(s view.Subject) {
	switch s {
	case view.ZonesSubject():
		r.zones.Store(new(dnszone.List))
		notify.Signal(r.listChanged)
	case view.ZoneSubject(s.Name):
	case view.SerialSubject(s.Name):
		if z, ok := r.zones.Load().Closest(s.Name); ok && z.Name == s.Name && !z.FallThrough {
			return // the zone does not fall through, so none of its names has an upstream answer
		}
	default:
		return
	}
	r.changes.Add(1)
}

// version returns the current routing version; clock is the time since fast.start. Even without a change, the version advances once
// per own.Touch interval. This sends an occasional query down the slow path, which keeps the subscription to a fall-through zone
// alive.
func (r *routingChanges) version(own *view.Validity, clock time.Duration) routingVersion {
	changes := r.changes.Load() + 1
	if own.Touch > 0 {
		changes += uint32(clock / own.Touch)
	}
	return routingVersion(changes)<<32 | routingVersion(uint32(own.Stamp(false)))
}

// watchZones flushes the cached upstream answers under each DNS zone that is created, changed or deleted. It returns when the
// server closes.
func (s *Server) watchZones() {
	r := &s.fast.routing
	var known map[string]dnszone.ListEntry
	for {
		pending := r.zones.Load()
		list := s.deps.Source.Zones(s.fast.noWait)
		var retry <-chan time.Time
		if list.Unknown() { // poll, because no event signals the end of the raft log replay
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

// flushChanged flushes the cached upstream answers of each zone that differs between known and list. It returns the zones in list
// by name.
func (s *Server) flushChanged(known map[string]dnszone.ListEntry, list *dnszone.List) map[string]dnszone.ListEntry {
	now := map[string]dnszone.ListEntry{}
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

// Flush removes the cached upstream answers for name and its subdomains. It returns the number removed.
func (s *Server) Flush(name string) int { return s.recursor.Flush(name) }
