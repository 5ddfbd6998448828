package fastpath

import (
	"encoding/binary"
	"math/rand/v2"
)

// MaxRecords is the maximum number of records in an Answer. The slow path answers for services
// with more instances.
const MaxRecords = 1 << 13

// Order selects records in random order. The zero value is ready to use. It is not safe for
// concurrent use.
type Order struct {
	// Shuffle replaces the random order in tests.
	Shuffle func(n int, swap func(i, j int))
	index   []uint16 // the identity permutation; pick restores it before returning
	picked  []uint16
	groups  []place
	swap    func(i, j int) // passed to Shuffle; created once, because a closure allocates
}

// perGroup returns a zeroed scratch slice with one element for each of n groups.
func (o *Order) perGroup(n int) []place {
	if len(o.groups) < n {
		o.groups = make([]place, roundUp(n))
		return o.groups[:n]
	}
	p := o.groups[:n]
	clear(p)
	return p
}

// pick returns the first k elements of a random permutation of [0, n), in O(k) time. It
// requires n <= MaxRecords.
func (o *Order) pick(n, k int) []uint16 {
	if len(o.index) < n {
		o.index, o.picked = make([]uint16, roundUp(n)), make([]uint16, roundUp(n))
		for i := range o.index {
			o.index[i] = uint16(i)
		}
	}
	index, picked := o.index[:n], o.picked[:k]
	if o.Shuffle != nil {
		if o.swap == nil {
			o.swap = func(i, j int) { o.index[i], o.index[j] = o.index[j], o.index[i] }
		}
		o.Shuffle(n, o.swap)
		copy(picked, index)
		for i := range index {
			index[i] = uint16(i)
		}
		return picked
	}
	for i := range min(k, n-1) {
		j := i + int(rand.Uint32N(uint32(n-i)))
		index[i], index[j] = index[j], index[i]
	}
	copy(picked, index)
	// Restore the identity permutation. Every swap involved one of the first k positions, so the
	// picked values identify all the later positions that changed.
	for i, v := range picked {
		index[i], index[v] = uint16(i), v
	}
	return picked
}

// distinct shuffles the instances and returns the indexes of their first k distinct records, out of n records. The instances table
// holds a two-byte record index per instance; see Answer.WithInstances. If the table is empty, distinct shuffles the records
// themselves.
func (o *Order) distinct(n, k int, instances []byte) []uint16 {
	count := len(instances) / 2
	if count == 0 {
		return o.pick(n, k)
	}
	order, seen := o.pick(count, k+count-n), o.perGroup(n) // pick count-n extra instances, because that many add no new record
	picked := order[:0]
	for _, i := range order {
		if r := binary.LittleEndian.Uint16(instances[2*i:]); int(r) < n && !seen[r].addresses {
			seen[r].addresses = true
			picked = append(picked, r)
		}
	}
	return picked[:k]
}

// roundUp rounds n up to a power of two, at least 64, which is enough for most services.
func roundUp(n int) int {
	size := 64
	for size < n {
		size *= 2
	}
	return size
}
