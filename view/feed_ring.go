package view

import (
	"iter"
	"slices"
	"unsafe"
)

// ring records which names recent batches changed. To stay small it omits their content, which
// can be read from the directory.
type ring struct {
	entries []ringEntry
	floor   uint64 // every batch after this index is in the ring
	bytes   int
	nameSum uint64 // sum of the hashes in the name index after the last batch
}

type ringEntry struct {
	index          uint64
	members        []member
	added, removed []uint64 // hashes added to and removed from the name index
}

// member identifies a service instance, or a service's rules, changed by a batch. Members are kept
// in slices because a batch usually has just one, and a small map takes ten times the memory.
type member struct {
	service Subject // of KindService or KindEndpoints
	key     key     // the instance's key, or zero for the rules
}

func (e *ringEntry) bytes() int {
	return int(unsafe.Sizeof(ringEntry{})) + int(unsafe.Sizeof(member{}))*len(e.members) + 8*(len(e.added)+len(e.removed))
}

// growth returns the batch's net change to ring.nameSum.
func (e *ringEntry) growth() (sum uint64) {
	for _, h := range e.added {
		sum += h
	}
	for _, h := range e.removed {
		sum -= h
	}
	return sum
}

// reset empties the ring and restarts it at index. names must yield all hashes in the name index at that point.
func (r *ring) reset(index uint64, names iter.Seq[uint64]) {
	*r = ring{floor: index}
	for h := range names {
		r.nameSum += h
	}
}

func (r *ring) push(index uint64, t *batchSubjects, added, removed []uint64, cfg FeedConfig) {
	e := ringEntry{index: index, members: slices.Clip(t.members), added: added, removed: removed}
	r.entries = append(r.entries, e)
	r.bytes += e.bytes()
	r.nameSum += e.growth()
	drop := 0
	for drop < len(r.entries) && (len(r.entries)-drop > cfg.RingBatches || r.bytes > cfg.RingBytes) {
		r.bytes -= r.entries[drop].bytes()
		r.floor = r.entries[drop].index
		r.entries[drop] = ringEntry{} // free its slices now; the backing array lives until append reallocates
		drop++
	}
	r.entries = r.entries[drop:]
}

// since calls visit for each batch after index, newest first. It requires index >= r.floor.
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
			if m.service == s {
				out[m.key] = struct{}{}
			}
		}
	})
	return out
}

// findNames returns the latest log position at which the name hashes added up to sum.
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

// nameChanges returns the name hashes added and removed after the given position, which must be
// at least r.floor.
func (r *ring) nameChanges(index uint64) (added, removed []uint64) {
	last := map[uint64]bool{} // whether each hash exists after its latest change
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
