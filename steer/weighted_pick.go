package steer

import (
	"cmp"
	"encoding/binary"
	"math"

	"consul.internal/model/catalog"
)

// WeightedPick is a Choice encoded for drawing replies; see Picker. It contains no pointers, so that the DNS fast path can store it
// inside an entry. It is immutable.
//
// The encoding is a tree of fixed-size nodes, starting with the root. Below the root are the legs of the split, below each leg its
// locality levels, and below each level one slot per instance.
type WeightedPick []byte

// Offsets of a node's fields.
const (
	atKey    = 0  // 8 bytes: hash key for ByClient; in the root, the mode and the number of answers
	atWeight = 8  // float32: the node's fraction of its parent's weight
	atUpTo   = 12 // cumulative weight of the node and its earlier siblings, scaled to 32 bits
	atFirst  = 16 // index of the first child; in a slot, the Record
	atCount  = 20 // number of children; in a slot, the instance's Warmth, scaled to 32 bits
	nodeSize = 24

	atAnswers = atKey + 4
)

// Mode says how instances are drawn.
type Mode uint32

const (
	AtRandom Mode = iota
	ByClient      // a client always gets the same instances
	InOrder       // draw the locality level at random, then take its instances in order
)

// Record is a caller-assigned number for the DNS record of an instance. Instances with the same Record appear once in a reply.
type Record uint32

// Alone marks a Record that cannot be in a reply together with others, such as an alias.
const Alone Record = 1 << 31

// WeightedPick encodes c for drawing replies. c must have an instance. A nonzero "most" argument limits the records per reply, and
// the policy may lower that limit. The record callback numbers each instance's DNS record. It must return small numbers, optionally
// with the Alone bit set.
func (c *Choice) WeightedPick(mode Mode, most int, record func(*Target, *catalog.Instance) Record) WeightedPick {
	traffic := c.Policy.traffic()
	if n := traffic.AnswerCount(); n > 0 && (most == 0 || n < most) {
		most = n
	}
	root := &branch{}
	var leg *branch
	for n, first, last := 0, 0, -1; n < len(c.Levels); n++ {
		l := &c.Levels[n]
		t := &c.Targets[l.Target]
		if l.Share == 0 {
			continue
		}
		if t.Leg != last {
			for last = t.Leg; c.Targets[first].Leg != last; {
				first++
			}
			leg = root.add(c.Targets[first].key("leg"), 0)
		}
		leg.weight += l.Share
		level := leg.add(t.key(l.Place.String()), l.Share)
		for n, part := range c.parts(l, traffic.Weighted) {
			if i := l.Instances[n]; part > 0 {
				slot := level.add(instanceKey(t, i), part)
				slot.record, slot.warmth = record(t, i), c.Policy.Warmth(i)
			}
		}
	}
	root.key = uint64(mode) | uint64(min(max(most, 0), math.MaxInt32))<<32
	return root.encode()
}

// branch is a node of a WeightedPick before it is encoded.
type branch struct {
	key            uint64
	weight, warmth float64
	record         Record
	children       []*branch
}

func (b *branch) add(key uint64, weight float64) *branch {
	child := &branch{key: key, weight: weight}
	b.children = append(b.children, child)
	return child
}

// encode writes the tree breadth first, so that siblings are adjacent.
func (b *branch) encode() WeightedPick {
	scaled := func(part float64) uint32 { return uint32(min(part, 1) * math.MaxUint32) }
	queue, out := []*branch{b}, make(WeightedPick, nodeSize)
	for n := 0; n < len(queue); n++ {
		b = queue[n]
		first, count := uint32(len(queue)), uint32(len(b.children))
		if count == 0 {
			first, count = uint32(b.record), scaled(b.warmth)
		}
		binary.LittleEndian.PutUint64(out[n*nodeSize+atKey:], b.key)
		binary.LittleEndian.PutUint32(out[n*nodeSize+atFirst:], first)
		binary.LittleEndian.PutUint32(out[n*nodeSize+atCount:], count)
		total, sum := 0.0, 0.0
		for _, child := range b.children {
			total += child.weight
		}
		for _, child := range b.children {
			var node [nodeSize]byte
			sum += child.weight
			binary.LittleEndian.PutUint32(node[atWeight:], math.Float32bits(max(float32(child.weight/total), math.SmallestNonzeroFloat32)))
			binary.LittleEndian.PutUint32(node[atUpTo:], scaled(sum/total))
			queue, out = append(queue, child), append(out, node[:]...)
		}
	}
	return out
}

func (l WeightedPick) field(node, at int) uint32 {
	return binary.LittleEndian.Uint32(l[node*nodeSize+at:])
}
func (l WeightedPick) key(node int) uint64 {
	return binary.LittleEndian.Uint64(l[node*nodeSize+atKey:])
}
func (l WeightedPick) weight(node int) float64 {
	return float64(math.Float32frombits(l.field(node, atWeight)))
}
func (l WeightedPick) record(slot int) Record { return Record(l.field(slot, atFirst)) }

// children returns the range [first, end) of a node's children.
func (l WeightedPick) children(node int) (first, end int) {
	first = int(l.field(node, atFirst))
	return first, first + int(l.field(node, atCount))
}

func (l WeightedPick) Mode() Mode { return Mode(l.field(0, atKey)) }

func (t *Target) key(what string) uint64 { return Key(what, t.Datacenter, t.Service, t.Subset) }

// instanceKey returns an instance's hash key. An instance and its sidecar have the same key, so that DNS and the mesh send a client
// to the same instance.
func instanceKey(t *Target, i *catalog.Instance) uint64 {
	return Key(t.Datacenter, i.Node.Name, cmp.Or(i.Service.Proxy.DestinationServiceID, i.Service.ID))
}

// Key hashes names case-insensitively. The result is the same in every process, so that all agents give a client the same instance.
// Changing the hash would move all clients during an upgrade.
func Key(names ...string) uint64 {
	h := uint64(14695981039346656037) // FNV-1a
	for _, name := range names {
		for _, b := range []byte(catalog.Fold(name) + "\x00") {
			h = (h ^ uint64(b)) * 1099511628211
		}
	}
	return Mix(h)
}

// Mix scatters the bits of x. It is the last step of the generator SplitMix64.
func Mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
