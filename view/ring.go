package view

import (
	"iter"
	"slices"
	"unsafe"
)

// ring has the names that recent batches changed, without their content, which the
// directory has. That keeps it small.
type ring struct {
	entries []ringEntry
	floor   uint64 // the ring has all batches above this index
	bytes   int
	nameSum uint64 // sum of the hashes in the name index after the last batch
}

type ringEntry struct {
	index          uint64
	members        []member
	added, removed []uint64 // of the name index
}

// member is an instance of a service, or its rules, that a batch changed. They are in a
// list, not in maps: mostly there is one, and a small map takes ten times as much
// memory.
type member struct {
	service string // folded
	key     key    // empty for the rules
}

func (e *ringEntry) bytes() int {
	return int(unsafe.Sizeof(ringEntry{})) + int(unsafe.Sizeof(member{}))*len(e.members) + 8*(len(e.added)+len(e.removed))
}

// growth returns by how much the batch has changed the sum of the name index.
func (e *ringEntry) growth() (sum uint64) {
	for _, h := range e.added {
		sum += h
	}
	for _, h := range e.removed {
		sum -= h
	}
	return sum
}

// reset empties the ring. names has the hashes of the name index at index.
func (r *ring) reset(index uint64, names iter.Seq[uint64]) {
	*r = ring{floor: index}
	for h := range names {
		r.nameSum += h
	}
}

func (r *ring) push(index uint64, t *touched, added, removed []uint64, cfg FeedConfig) {
	e := ringEntry{index: index, members: slices.Clip(t.members), added: added, removed: removed}
	r.entries = append(r.entries, e)
	r.bytes += e.bytes()
	r.nameSum += e.growth()
	drop := 0
	for drop < len(r.entries) && (len(r.entries)-drop > cfg.RingBatches || r.bytes > cfg.RingBytes) {
		r.bytes -= r.entries[drop].bytes()
		r.floor = r.entries[drop].index
		r.entries[drop] = ringEntry{} // releases its lists; append moves the other entries later
		drop++
	}
	r.entries = r.entries[drop:]
}

// since calls visit for each batch after index, the newest first. index is not below floor.
func (r *ring) since(index uint64, visit func(*ringEntry)) {
	for i := len(r.entries) - 1; i >= 0 && r.entries[i].index > index; i-- {
		visit(&r.entries[i])
	}
}

// memberKeys returns the keys of a service's instances that changed after index.
func (r *ring) memberKeys(s Subject, index uint64) map[key]struct{} {
	out := map[key]struct{}{}
	r.since(index, func(e *ringEntry) {
		for _, m := range e.members {
			if m.service == s.Name {
				out[m.key] = struct{}{}
			}
		}
	})
	return out
}

// findNames returns the latest index at which the hashes of the name index had this sum.
func (r *ring) findNames(sum uint64) (index uint64, ok bool) {
	then := r.nameSum
	for i := len(r.entries) - 1; i >= 0; i-- {
		if then == sum {
			return r.entries[i].index, true
		}
		then -= r.entries[i].growth()
	}
	return r.floor, then == sum
}

// nameChanges returns the changes of the name index after index, which is not below floor.
func (r *ring) nameChanges(index uint64) (added, removed []uint64) {
	last := map[uint64]bool{} // hash to whether it exists after its newest change
	r.since(index, func(e *ringEntry) {
		for _, h := range e.added {
			if _, known := last[h]; !known {
				last[h] = true
			}
		}
		for _, h := range e.removed {
			if _, known := last[h]; !known {
				last[h] = false
			}
		}
	})
	for h, there := range last {
		if there {
			added = append(added, h)
		} else {
			removed = append(removed, h)
		}
	}
	return added, removed
}
