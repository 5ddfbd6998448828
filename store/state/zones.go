package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
)

const (
	tableZones     = "dns-zones"
	tableZoneParts = "dns-zone-parts"
	keyZones       = "dns-zones" // any zone
)

// zoneTable defines the DNS zone table. Each row is a *dnszone.Zone that is shared with the views. A snapshot instead stores each
// zone as the parts of a patch that builds it.
func zoneTable() table {
	return table{
		level:  capability.Zones,
		record: func() any { return new(dnszone.Patch) },
		schema: &memdb.TableSchema{Name: tableZones, Indexes: indexSchemas(
			newIndex(primary, true, func(z *dnszone.Zone) (string, bool) { return joinKey(z.Name), true }),
		)},
	}
}

// zonePart is a part of a patch that is too large for one log entry. It has no effect before the last part is written.
type zonePart struct {
	Number int
	Patch  *dnszone.Patch
}

func (p *zonePart) key() string { return joinKey(fmt.Sprintf("%08d", p.Number)) }

func zonePartTable() table {
	return table{
		level:  capability.Zones,
		record: func() any { return new(zonePart) },
		schema: &memdb.TableSchema{Name: tableZoneParts, Indexes: indexSchemas(
			newIndex(primary, true, func(p *zonePart) (string, bool) { return p.key(), true }),
		)},
	}
}

// Zones returns the index of the last change to any DNS zone, and the zones, sorted by name.
func (s *State) Zones(ws memdb.WatchSet) (uint64, []*dnszone.Zone) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyZones, nil), allZones(tx)
}

// Zone returns the DNS zone with the given canonical name, or nil, and the index of the last change to any zone.
func (s *State) Zone(ws memdb.WatchSet, name string) (uint64, *dnszone.Zone) {
	tx := s.read(ws)
	z, _ := first[*dnszone.Zone](tx, tableZones, primary, joinKey(name))
	return indexAt(tx, ws, keyZones, nil), z
}

func allZones(tx *memdb.Txn) []*dnszone.Zone {
	return slices.Collect(withPrefix[*dnszone.Zone](tx, tableZones, primary, ""))
}

// PatchZone adds one part of a patch to a DNS zone. Parts are numbered from 0. While more is true, the part is only staged; the
// last part applies the complete patch. Part 0 discards the staged parts of any unfinished patch.
func (t *Txn) PatchZone(part *dnszone.Patch, number int, more bool) error {
	staged := slices.Collect(withPrefix[*zonePart](t.reader(tableZoneParts), tableZoneParts, primary, ""))
	if !part.Valid() || (number > 0 && (number != len(staged) || staged[0].Patch.Sum != part.Sum)) {
		return fault.Newf(fault.Conflict, "a large change of a DNS zone was interrupted by another one, and has had no effect; try again")
	}
	if more {
		t.dropZoneParts(staged[number:])
		row := &zonePart{number, part}
		t.put(tableZoneParts, row.key(), row)
		return nil
	}
	var parts []*dnszone.Patch
	for _, p := range staged[:number] {
		parts = append(parts, p.Patch)
	}
	key := joinKey(part.Head.Name)
	old, _ := get[*dnszone.Zone](t, tableZones, key)
	next, err := old.Apply(dnszone.Join(append(parts, part)))
	if err != nil {
		return err
	}
	t.dropZoneParts(staged)
	t.put(tableZones, key, next)
	t.noteZoneNames(old, next)
	t.zoneChanged(next.Name, old == nil || old.Listed() != next.Listed())
	return nil
}

func (t *Txn) dropZoneParts(parts []*zonePart) {
	for _, p := range parts {
		t.remove(tableZoneParts, p.key(), p)
	}
}

// DeleteZone deletes a DNS zone, if it exists, and the zone's TSIG keys. It also discards the staged parts of any unfinished patch.
func (t *Txn) DeleteZone(name string) {
	t.dropZoneParts(slices.Collect(withPrefix[*zonePart](t.reader(tableZoneParts), tableZoneParts, primary, "")))
	if z, ok := get[*dnszone.Zone](t, tableZones, joinKey(name)); ok {
		t.remove(tableZones, joinKey(name), z)
		t.noteZoneNames(z, nil)
		t.zoneChanged(name, true)
	}
	t.afterZoneDeleted(name)
}

// zoneChanges records a transaction's DNS zone changes for the feed.
type zoneChanges struct {
	names orderedSet
	list  bool
}

func (t *Txn) zoneChanged(name string, listed bool) {
	t.raise(keyZones)
	t.zones.names.add(name)
	t.zones.list = t.zones.list || listed
}

func (t *Txn) appendZones(changes []changefeed.Change) []changefeed.Change {
	for _, name := range t.zones.names.list {
		c := changefeed.Change{Op: changefeed.DocumentSet}
		z, ok := get[*dnszone.Zone](t, tableZones, joinKey(name))
		if !ok {
			c.Op, z = changefeed.DocumentGone, &dnszone.Zone{Head: dnszone.Head{Name: name}}
		}
		c.Document = &changefeed.Document{Zone: z}
		changes = append(changes, c)
	}
	if t.zones.list {
		changes = append(changes, listChange(allZones(t.reader(tableZones)), networksEntry(t.reader(tableConfig))))
	}
	return changes
}

// listChange returns the change that sets or removes the list of DNS zones. networks is the client-networks entry, or nil.
func listChange(zones []*dnszone.Zone, networks *configentry.Entry) changefeed.Change {
	list := cmp.Or(dnszone.ListOf(zones), new(dnszone.List))
	list.Clients = networks.Networks()
	c := changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Zones: list}}
	if len(zones)+len(list.Clients) == 0 {
		c.Op = changefeed.DocumentGone
	}
	return c
}

// appendAllZones appends the changes that build all DNS zones.
func appendAllZones(tx *memdb.Txn, changes []changefeed.Change) []changefeed.Change {
	zones := allZones(tx)
	for _, z := range zones {
		changes = append(changes, changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Zone: z}})
	}
	if c := listChange(zones, networksEntry(tx)); c.Op == changefeed.DocumentSet {
		changes = append(changes, c)
	}
	return changes
}

// joinZones builds the DNS zones from the patch parts read from the snapshot.
func (r *Restore) joinZones() error {
	for name, parts := range r.zones {
		z, err := (*dnszone.Zone)(nil).Apply(dnszone.Join(parts))
		if err != nil {
			return fmt.Errorf("DNS zone %.100q in the snapshot is damaged, use another one: %w", name, err)
		}
		must(r.tx.Insert(tableZones, z))
	}
	return nil
}
