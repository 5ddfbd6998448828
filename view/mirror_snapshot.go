package view

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
)

// This file keeps what is newer than the snapshot of a restored cluster, and will return there by itself. Agents register their
// instances again, and a secondary datacenter replicates the DNS zones. The caller of each method holds m.mu.

// awaitsTag reports whether a restored cluster has no instance with some tag of old, so that the tag's name would be NXDOMAIN.
func (m *Mirror) awaitsTag(old, actual *value) bool {
	if m.restore.restored.IsZero() || old.service == nil || actual.service == nil {
		return false
	}
	present := map[string]bool{}
	for _, i := range actual.service.Instances {
		for _, tag := range i.Service.Tags {
			present[tag] = true
		}
	}
	return slices.ContainsFunc(old.service.Instances, func(i *catalog.Instance) bool {
		return slices.ContainsFunc(i.Service.Tags, func(tag string) bool { return !present[tag] })
	})
}

// awaitsReplication reports whether e is a former cluster's DNS zone or list of zones, and a restored secondary has less than that.
func (m *Mirror) awaitsReplication(e *entry, actual *value) bool {
	w := &m.restore
	if actual == nil || !e.subject.Kind.isZone() || !w.inherited(e) || time.Since(w.restored) >= restoreWait {
		return false
	}
	if m.deps.Secondary == nil || !m.deps.Secondary() {
		return false
	}
	kept := e.value.Load().document
	if kept.Zone == nil {
		return len(unlistedZones(kept.Zones, listOf(actual.document))) > 0
	}
	return zoneOf(actual.document) == nil || dnszone.Later(kept.Zone.Serial, actual.document.Zone.Serial)
}

// listNewZones adds the zones of the present cluster to a kept list of zones. It returns any entries that exceed the budget.
func (m *Mirror) listNewZones(e *entry) []*entry {
	if e != m.zones.Load() || e.actual.absent() {
		return nil
	}
	defer m.keepZones()
	old := e.value.Load()
	both := *old
	both.document = &changefeed.Document{Zones: withUnlisted(old.document.Zones, e.actual.document.Zones)}
	return m.setValue(e, old, &both)
}
