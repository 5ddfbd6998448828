package steer

import (
	"cmp"
	"encoding/binary"
	"math"

	"consul.internal/model/catalog"
)

// WeightedPick is a Choice in the form from which replies are drawn. It has no pointers, so that the fast path of DNS can store
// it inside an entry. It is immutable.
//
// It is a tree of nodes with a fixed size. The root comes first. Its children are the legs, theirs are the levels, and theirs
// are the slots, one for each instance.
type WeightedPick []byte

// Offsets of a node's fields.
const (
	atKey    = 0  // 8 bytes: identifies the node for Sticky; the root has the mode and the number of answers here
	atWeight = 8  // float32: the node's part of its parent
	atUpTo   = 12 // the weights of the node and its earlier siblings, scaled to 32 bits
	atFirst  = 16 // the first child; a slot has its Record here
	atCount  = 20 // the number of children; a slot has its warmth here, scaled to 32 bits
	nodeSize = 24

	atAnswers = atKey + 4
)

// Mode says how instances are drawn.
type Mode uint32

// Values of Mode.
const (
	AtRandom Mode = iota
	ByClient      // a client always gets the same ones
	InOrder       // the level is drawn at random, and its first instances answer
)

// Record is the caller's number for what an instance answers. Instances with the same Record appear once in a reply.
type Record uint32

// Alone marks a Record that cannot be in a reply together with others, such as an alias.
const Alone Record = 1 << 31

// WeightedPick returns the table for drawing replies of up to most records, or of all if most is 0. The policy may allow
// fewer. The choice must have an instance. The records must be small numbers, apart from Alone.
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

// branch is a node of a Lottery before it is encoded.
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

// children returns the first child of a node, and the node after its last child.
func (l WeightedPick) children(node int) (first, end int) {
	first = int(l.field(node, atFirst))
	return first, first + int(l.field(node, atCount))
}

// Mode returns how instances are drawn.
func (l WeightedPick) Mode() Mode { return Mode(l.field(0, atKey)) }

func (t *Target) key(what string) uint64 { return Key(what, t.Datacenter, t.Service, t.Subset) }

// instanceKey is the same for an instance and its sidecar, so that DNS and the mesh give a client the same one.
func instanceKey(t *Target, i *catalog.Instance) uint64 {
	return Key(t.Datacenter, i.Node.Name, cmp.Or(i.Service.Proxy.DestinationServiceID, i.Service.ID))
}

// Key hashes names without regard to case. It is the same in every process, so that all agents give a client the same
// instance. A change of it would move all clients during an upgrade.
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
