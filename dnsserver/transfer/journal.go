package transfer

import "unsafe"

// change is the addition or removal of one record.
type change struct {
	kind  kind
	added bool
	rec   record
}

// entry holds the record changes caused by one batch.
type entry struct {
	serial  uint64
	changes []change
}

func (e *entry) bytes() int {
	n := int(unsafe.Sizeof(entry{})) + len(e.changes)*int(unsafe.Sizeof(change{}))
	for _, c := range e.changes {
		n += len(c.rec)
	}
	return n
}

// journal is a size-limited log of recent changes, used for IXFR. It is immutable: push returns
// a new journal, so transfers in progress are unaffected.
type journal struct {
	entries []entry
	oldest  uint64 // oldest serial from which IXFR is possible
	bytes   int
}

// push appends an entry and drops the oldest ones if the journal is too large.
func (j journal) push(e entry, most int) journal {
	j.entries = append(j.entries, e) // safe: writes past the end of every reader's slice
	j.bytes += e.bytes()
	drop := 0
	for drop < len(j.entries) && j.bytes > most {
		j.bytes -= j.entries[drop].bytes()
		j.oldest = j.entries[drop].serial
		drop++
	}
	// The memory of dropped entries is freed when append reallocates the slice.
	j.entries = j.entries[drop:]
	return j
}

// since returns the net changes after serial. It reports false if the journal does not reach
// back that far.
func (j journal) since(serial uint64) (removed, added []change, ok bool) {
	if serial < j.oldest {
		return nil, nil, false
	}
	type id struct {
		kind kind
		rec  record
	}
	sum := map[id]int{}
	var order []id // keeps the output deterministic
	for i := range j.entries {
		if j.entries[i].serial <= serial {
			continue
		}
		for _, c := range j.entries[i].changes {
			k := id{c.kind, c.rec}
			if _, known := sum[k]; !known {
				order = append(order, k)
			}
			if c.added {
				sum[k]++
			} else {
				sum[k]--
			}
		}
	}
	for _, k := range order {
		switch n := sum[k]; {
		case n < 0:
			removed = append(removed, change{k.kind, false, k.rec})
		case n > 0:
			added = append(added, change{k.kind, true, k.rec})
		}
	}
	return removed, added, true
}
