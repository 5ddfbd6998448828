package view

import (
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/model/changefeed"
)

// zoneFollower keeps a mirror subscribed to the list of DNS zones, and keeps the zones' own entries in line with that list.
//
// The list decides which names must not go to the recursors, so listed never returns to nil, even if the token is refused. The entry
// in list and each entry in eager hold one pin for the zoneFollower.
//
// The Mirror calls it at the start and for a new token, the receiver for lists and heartbeats, and the entryTable after a refusal.
// The caller of each method holds the mirror's mu. Lookups read list, listed and last without it.
type zoneFollower struct {
	enabled   bool // MirrorConfig.Zones
	lostToken LostToken
	entries   *entryTable
	full      *fullCopy      // read-only
	restore   *restoreWindow // read-only

	list     atomic.Pointer[entry] // entry for the list of DNS zones, or nil
	listed   atomic.Pointer[value] // last known list of DNS zones, or nil; outlives that entry
	last     sync.Map              // fall-through DNS zones kept after losing the token, by apex
	eager    map[*entry]bool       // DNS zones that followList has prefetched
	asked    time.Time             // when subscribe last asked for the list
	hadZones bool                  // the entries may contain DNS zones
}

// zonesRetry is how often the list of DNS zones is asked for while the servers refuse the token.
const zonesRetry = 5 * time.Second

// subscribe starts a permanent subscription to the list of DNS zones, if there is none yet.
func (f *zoneFollower) subscribe() {
	if e := f.list.Load(); !f.enabled || (e != nil && !e.removed()) {
		return
	}
	f.asked = time.Now()
	if e, err := f.entries.want(ZonesSubject()); err == nil { // on error, a later heartbeat retries
		e.pins++
		f.entries.expect(e)
		f.list.Store(e)
	}
}

// eagerZones is the maximum number of small DNS zones that an agent prefetches.
const eagerZones = 64

// followList brings the mirror's DNS zones in line with the latest zone list. It removes unlisted zones, so that a restart does not
// reload them from disk. If the agent has a full copy of the catalog, followList also prefetches up to eagerZones small zones.
func (f *zoneFollower) followList() {
	e := f.list.Load()
	if e == nil || e.value.Load() == nil {
		return
	}
	f.listed.Store(e.value.Load())
	f.last.Clear()
	listed, eager := map[string]bool{}, map[*entry]bool{}
	if list := listOf(e.value.Load().document); list != nil {
		for _, z := range list.Zones {
			listed[z.Name] = true
			if z.Large || len(eager) == eagerZones || f.full.budget == nil || f.full.state.Refusal() {
				continue
			}
			if e, err := f.entries.want(ZoneSubject(z.Name)); err == nil {
				e.pins++
				eager[e] = true
			}
		}
	}
	for e := range f.eager {
		e.pins--
	}
	if f.eager = eager; len(listed) == 0 && !f.hadZones {
		return
	}
	f.hadZones = len(listed) > 0
	for s, e := range f.entries.bySubject {
		if s.Kind == KindZone && !listed[s.Name] && !f.restore.mustKeep(e) {
			f.entries.remove(e, nil)
		}
	}
}

// keepLast saves the entry's DNS zone for lastZone, if the zone has FallThrough set. Call it when the entry is removed because
// the token was refused or replaced.
func (f *zoneFollower) keepLast(e *entry) {
	if v := e.value.Load(); v != nil && zoneOf(v.document) != nil && v.document.Zone.Settings.FallThrough {
		f.last.Store(e.subject.Name, v.document.Zone)
	}
}

// keepHidden adds any known DNS zones that are missing from e, an event with the list of zones, if a lost token may have hidden them.
func (f *zoneFollower) keepHidden(e *Event) {
	known := f.listed.Load()
	if !e.Filtered || known == nil || listOf(known.document) == nil || !f.lostToken.now() {
		return
	}
	if list := withUnlisted(listOf(known.document), listOf(nextDocument(nil, e))); list != nil {
		e.Changes = documentChanges(&changefeed.Document{Zones: list})
	}
}

// listNew adds the zones of the present cluster to a kept list of zones. It returns any entries that exceed the budget.
func (f *zoneFollower) listNew(e *entry) []*entry {
	if e != f.list.Load() || e.actual.absent() {
		return nil
	}
	defer f.followList()
	old := e.value.Load()
	both := *old
	both.document = &changefeed.Document{Zones: withUnlisted(e.actual.document.Zones, old.document.Zones)}
	return f.entries.setValue(e, old, &both)
}
