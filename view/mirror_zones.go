package view

import (
	"time"

	"consul.internal/model/changefeed"
)

// zonesRetry is how often the list of DNS zones is asked for while the servers refuse the token.
const zonesRetry = 5 * time.Second

// subscribeZones starts a permanent subscription to the list of DNS zones, if there is none yet. The caller holds m.mu.
func (m *Mirror) subscribeZones() {
	if e := m.zones.Load(); !m.cfg.Zones || (e != nil && !e.removed) {
		return
	}
	m.zonesAsked = time.Now()
	if e, err := m.want(ZonesSubject()); err == nil { // on error, a later heartbeat retries
		e.pins++
		delete(m.pending, e) // a server of release 0.2.0 never answers
		m.zones.Store(e)
	}
}

// eagerZones is the maximum number of small DNS zones that an agent prefetches.
const eagerZones = 64

// keepZones brings the mirror's DNS zones in line with the latest zone list. It removes unlisted zones, so that a restart does not
// reload them from disk. If the agent has a full copy of the catalog, keepZones also prefetches up to eagerZones small zones. The
// caller holds m.mu.
func (m *Mirror) keepZones() {
	e := m.zones.Load()
	if e == nil || e.value.Load() == nil {
		return
	}
	m.listed.Store(e.value.Load())
	m.lastZones.Clear()
	listed, eager := map[string]bool{}, map[*entry]bool{}
	if list := listOf(e.value.Load().document); list != nil {
		for _, z := range list.Zones {
			listed[z.Name] = true
			if z.Large || len(eager) == eagerZones || m.deps.Full == nil || m.full.state.Refusal() {
				continue
			}
			if e, err := m.want(ZoneSubject(z.Name)); err == nil {
				e.pins++
				eager[e] = true
			}
		}
	}
	for e := range m.eager {
		e.pins--
	}
	if m.eager = eager; len(listed) == 0 && !m.hadZones {
		return
	}
	m.hadZones = len(listed) > 0
	for s, e := range m.entries {
		if s.Kind == KindZone && !listed[s.Name] && !m.restore.mustKeep(e) {
			m.remove(e, nil)
		}
	}
}

// keepLastZone saves the entry's DNS zone for lastZone, if the zone has FallThrough set. Call it when the entry is removed because
// the token was refused or replaced. The caller holds m.mu.
func (m *Mirror) keepLastZone(e *entry) {
	if v := e.value.Load(); v != nil && zoneOf(v.document) != nil && v.document.Zone.Settings.FallThrough {
		m.lastZones.Store(e.subject.Name, v.document.Zone)
	}
}

// keepHidden adds any known DNS zones that are missing from e, an event with the list of zones, if a lost token may have hidden them.
func (m *Mirror) keepHidden(e *Event) {
	known := m.listed.Load()
	if !e.Filtered || known == nil || listOf(known.document) == nil || !m.lostToken() {
		return
	}
	if list := withUnlisted(listOf(known.document), listOf(nextDocument(nil, e))); list != nil {
		e.Changes = documentChanges(&changefeed.Document{Zones: list})
	}
}

// listNewZones adds the zones of the present cluster to a kept list of zones. It returns any entries that exceed the budget.
// The caller holds m.mu.
func (m *Mirror) listNewZones(e *entry) []*entry {
	if e != m.zones.Load() || e.actual.absent() {
		return nil
	}
	defer m.keepZones()
	old := e.value.Load()
	both := *old
	both.document = &changefeed.Document{Zones: withUnlisted(e.actual.document.Zones, old.document.Zones)}
	return m.setValue(e, old, &both)
}
