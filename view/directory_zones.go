package view

import (
	"cmp"
	"sync/atomic"
	"time"

	"consul.internal/model/changefeed"
)

// savedZones is a server's copy of the list of DNS zones stored outside its raft log.
// Without the copy, a server whose log is damaged or deleted would send private names to the recursors until it has recovered its state.
// Directory.mu guards all fields except restored.
type savedZones struct {
	disk       Storage // nil if the list is not saved
	datacenter string
	list       *changefeed.Document // the list on disk, or nil
	index      uint64               // the index of the log at which the restored list was saved
	// restored is the list that was loaded from disk at startup. It is nil once the directory has reached the list's index, or is ready.
	restored atomic.Pointer[changefeed.Document]
}

// SaveZones makes d keep its list of DNS zones on disk, and use the saved list until d has caught up with that list. Call it before Apply.
func (d *Directory) SaveZones(disk Storage, datacenter string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	z := &d.zones
	z.disk, z.datacenter = disk, datacenter
	for _, r := range disk.Load(datacenter) {
		if r.Subject != ZonesSubject() {
			continue
		}
		if v := r.value(); v != nil {
			z.list, z.index = v.document, r.Changed
			z.restored.Store(v.document)
		}
	}
}

// zoneList returns the latest known list of DNS zones, or nil.
func (d *Directory) zoneList() *changefeed.Document {
	return cmp.Or(d.zones.restored.Load(), d.documents.load(ZonesSubject()))
}

// saveZones saves the list of DNS zones if it has changed, unless the saved list is newer. The caller holds d.mu.
func (d *Directory) saveZones() {
	z, s := &d.zones, ZonesSubject()
	if z.disk == nil {
		return
	}
	if z.restored.Load() != nil {
		if !d.Ready() && d.Index() < z.index {
			return
		}
		z.restored.Store(nil)
		d.listeners.notify(s.Kind, s.Name)
	}
	list := d.documents.load(s)
	switch {
	case list == z.list:
	case list == nil:
		z.disk.Drop(z.datacenter, s, false)
	default:
		z.disk.Put(Record{Datacenter: z.datacenter, Subject: s, Changed: d.Index(), Learned: time.Now(), Changes: documentChanges(list)})
	}
	z.list = list
}
