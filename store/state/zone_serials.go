package state

import (
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/dnszone"
)

// JumpDue reports whether the DNS zones' serials must still be raised after this datacenter's promotion. The read is watched
// through ws, which may be nil.
func (s *State) JumpDue(ws memdb.WatchSet) bool {
	c, ok := firstWatched[*Cluster](s.read(ws), ws, tableCluster, primary, "the")
	return ok && c.JumpDue
}

func (t *Txn) SetJumpDue(due bool) {
	c := t.cluster()
	c.JumpDue = due
	t.putCluster(c)
}

// RememberZone stores the serial of a DNS zone that is about to be deleted, so that a new zone with the same name can start at a
// higher serial.
func (t *Txn) RememberZone(name string) {
	if z, ok := get[*dnszone.Zone](t, tableZones, joinKey(name)); ok {
		c := t.cluster()
		c.DeletedZones = c.DeletedZones.With(z.Mark())
		t.putCluster(c)
	}
}

// ZoneMarks returns the last serial of each DNS zone: deleted zones first, then existing zones.
func (s *State) ZoneMarks() []dnszone.Mark {
	tx := s.read(nil)
	marks := slices.Clone(cluster(tx).DeletedZones.All())
	for _, z := range allZones(tx) {
		marks = append(marks, z.Mark())
	}
	return marks
}

// JumpSerials raises the serials of all DNS zones in a state that is about to be restored. replaced holds the serials of the state
// being overwritten (see ZoneMarks).
func (t *Txn) JumpSerials(now time.Time, replaced []dnszone.Mark) error {
	marks := map[string]dnszone.Mark{}
	for _, m := range replaced {
		marks[m.Name] = m
	}
	for _, z := range allZones(t.reader(tableZones)) {
		p := z.JumpPatch(t.index, now, marks[z.Name])
		if err := t.PatchZone(p, 0, false); err != nil {
			return err
		}
		delete(marks, z.Name)
	}
	if len(marks) > 0 {
		c := t.cluster()
		gone := slices.DeleteFunc(slices.Clone(replaced), func(m dnszone.Mark) bool { return marks[m.Name] != m })
		c.DeletedZones = c.DeletedZones.With(gone...)
		t.putCluster(c)
	}
	return nil
}
