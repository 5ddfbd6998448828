package view

import (
	"cmp"
	"context"
	"errors"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
)

// A DNS zone is too large to resend on every change, so its events carry patches. A reconnecting subscriber identifies its version
// of the zone in Ask.Sum. If the server still has that version, it sends only the later changes.
//
// Every datacenter has its own copy of all zones, so zone subscriptions are never relayed.

// ZoneSubject returns the Subject for the DNS zone with the given canonical name.
func ZoneSubject(name string) Subject { return Subject{KindZone, name} }

// ZonesSubject returns the Subject for the list of DNS zones.
func ZonesSubject() Subject { return Subject{Kind: KindZones} }

func (k Kind) isZone() bool { return k == KindZone || k == KindZones }

func zoneOf(d *changefeed.Document) *dnszone.Zone {
	if d == nil {
		return nil
	}
	return d.Zone
}

func listOf(d *changefeed.Document) *dnszone.List {
	if d == nil {
		return nil
	}
	return d.Zones
}

// zones returns the part of the DNS zone list d that the token may read, or nil. Forwarded zones and client networks require no
// permission; only HidesForwarded hides them.
func (f *Filter) zones(d *changefeed.Document) *changefeed.Document {
	if f.Zone == nil {
		return d
	}
	var list dnszone.List
	if !f.HidesForwarded {
		list.Forwarded, list.Clients = d.Zones.Forwarded, d.Zones.Clients
	}
	for _, z := range d.Zones.Zones {
		if f.Zone(z.Name) {
			list.Zones = append(list.Zones, z)
		}
	}
	if list.Zones == nil && list.Forwarded == nil && list.Clients == nil {
		return nil
	}
	return &changefeed.Document{Zones: &list}
}

// Zones returns the DNS zones that the token may read, or nil. While the token is lost or its rights are unknown, it returns all
// zones. Lookups in those zones then fail instead of leaking to the recursors.
func (l *Local) Zones(context.Context) *dnszone.List {
	if l.dir.replaying.Load() {
		return dnszone.UnknownList()
	}
	d, lf := l.dir.zoneList(), l.currentFilter()
	if d == nil || lf.err != nil || l.lostToken() {
		return listOf(d)
	}
	if c := l.listed.Load(); c != nil && c.all == d && c.session == lf.session {
		return c.readable
	}
	readable := listOf(lf.filter.zones(d))
	l.listed.Store(&readableZones{d, lf.session, readable})
	return readable
}

// Zone returns the complete DNS zone with the given apex, or nil. While the token is refused, it returns the last known copy of the
// zone along with the error.
func (l *Local) Zone(ctx context.Context, apex, _ string) (*dnszone.Zone, State, error) {
	return lookupZone(ctx, l, apex)
}

// Zone is like Local.Zone, and subscribes to the zone if necessary.
func (m *Mirror) Zone(ctx context.Context, apex, _ string) (*dnszone.Zone, State, error) {
	return lookupZone(ctx, m, apex)
}

// zoneView is a Local or a Mirror.
type zoneView interface {
	Document(ctx context.Context, datacenter string, s Subject) (*changefeed.Document, State, error)
	lastZone(apex string) *dnszone.Zone
	lostToken() bool
}

func lookupZone(ctx context.Context, v zoneView, apex string) (*dnszone.Zone, State, error) {
	d, st, err := v.Document(ctx, "", ZoneSubject(apex))
	hidden := errors.Is(err, fault.Denied) || (d == nil && err == nil)
	if hidden && v.lostToken() {
		err = ErrLostToken
	}
	if errors.Is(err, ErrNoRights) {
		if last := v.lastZone(apex); last != nil && !last.Empty() {
			return last, st, err
		}
	}
	if d == nil || d.Zone == nil {
		return nil, st, err
	}
	expired, unready := d.Zone.Readiness()
	if unready != nil {
		return nil, st, unready
	}
	st.Stale = st.Stale || expired
	return d.Zone, st, err
}

// lastZone returns a DNS zone regardless of the token's rights, or nil. A zone with FallThrough leaves unknown names to the
// recursors, so callers need its content even while the token is refused.
func (l *Local) lastZone(apex string) *dnszone.Zone {
	return zoneOf(l.dir.documents.load(ZoneSubject(apex)))
}

// lastZone returns the copy of a fall-through DNS zone that the mirror kept when its token was refused or replaced, or nil.
func (m *Mirror) lastZone(apex string) *dnszone.Zone {
	z, _ := m.zones.last.Load(apex)
	last, _ := z.(*dnszone.Zone)
	return last
}

// readableZones caches the last result of Local.Zones, which is needed for every query that may go to the recursors.
type readableZones struct {
	all      *changefeed.Document
	session  uint64
	readable *dnszone.List
}

// zonePatch returns the changes that update a subscriber's copy of a DNS zone. now is the current version of the zone, or nil.
// reset reports whether the changes replace the subscriber's copy.
func (s *feedSession) zonePatch(sub *feedSubscription, now *dnszone.Zone) (reset bool, changes []changefeed.Change) {
	if now == nil {
		return true, nil
	}
	var old *dnszone.Zone
	if sent, _ := sub.sent.(*changefeed.Document); sub.answered && sub.visible {
		old = zoneOf(sent)
	} else if !sub.answered && sub.sum != 0 {
		old = now.Version(sub.sum)
	}
	return old == nil, PatchChanges(now.PatchFrom(old))
}

// PatchChanges splits a DNS zone patch into parts, and returns one feed change per part.
func PatchChanges(p *dnszone.Patch) (changes []changefeed.Change) {
	for _, part := range p.Parts() {
		changes = append(changes, changefeed.Change{Op: changefeed.ZonePatch, Patch: part})
	}
	return changes
}

// Patched applies changes, as produced by PatchChanges, to the DNS zone z and returns the result. z may be nil. The changes must
// already be validated.
func Patched(z *dnszone.Zone, changes []changefeed.Change) (*dnszone.Zone, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	var parts []*dnszone.Patch
	for _, c := range changes {
		parts = append(parts, c.Patch)
	}
	p := dnszone.Join(parts)
	if p.Sum == z.Sum() {
		return z, nil
	}
	return z.Apply(p)
}

// Zones returns the known DNS zones that the token may read. It waits only if a server is connected and has not sent the list yet,
// so recursion works without servers. While the token is refused, Zones returns the last known list. Lookups in those zones then
// fail instead of leaking private names to the recursors.
func (m *Mirror) Zones(ctx context.Context) *dnszone.List {
	e := m.zones.list.Load()
	if e == nil {
		return nil
	}
	v := e.value.Load()
	if v == nil && m.upstream.session.Load() != nil && e.subscribed.Load() {
		v, _ = m.query(ctx, e.subject) // nil on error
	}
	if v = cmp.Or(v, m.zones.listed.Load()); v == nil {
		return nil
	}
	e.touch(time.Now())
	return listOf(v.document)
}

// When only some records of a DNS zone change, Cacheable.OnChange reports the Subjects below instead of the zone's Subject.

// RecordSubject returns the Subject that OnChange reports when the DNS records of name change. It is not valid in a subscription.
func RecordSubject(name string) Subject { return Subject{kindRecord, name} }

// SerialSubject returns the Subject that OnChange reports when any record of a DNS zone changes. It is not valid in a subscription.
func SerialSubject(apex string) Subject { return Subject{kindSerial, apex} }

// notifyDocument reports a change of a document. Either version may be nil.
func (l listeners) notifyDocument(s Subject, old, now *changefeed.Document) {
	was, is := zoneOf(old), zoneOf(now)
	twoVersions := was != nil && is != nil && was != is
	if len(l) == 0 || !twoVersions || is.Version(was.Sum()) == nil {
		l.notify(s.Kind, s.Name)
		return
	}
	is.Changes(was, func(a, b *dnszone.Set) {
		set := cmp.Or(a, b)
		l.notify(kindRecord, set.Name)
		if set.Type == dnszone.NS || set.Type == dnszone.DNAME { // these records hide or expose all names below them
			l.notify(s.Kind, s.Name)
		}
	})
	l.notify(kindSerial, s.Name)
}
