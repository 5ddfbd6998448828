package fastpath

import "encoding/binary"

// owners compresses the owner names of one Targets reply as the DNS library does (RFC 1035, section 4.1.4). It finds the longest
// suffix of a name that the reply already contains within pointer range, and points to its first occurrence.
type owners struct {
	a      Answer
	table  []byte // the group table of a
	places []place
	same   int // offset from which the question has the same letter case as the names in the records
}

// place tracks what has been written for one Group in the current reply.
type place struct {
	at               uint16 // offset of the name, or 0
	addresses, texts bool   // the reply has these records already
}

// owners returns the initial name compression state for a reply that contains only the question.
func (a Answer) owners(msg []byte, q *Query, r *Reply) owners {
	same := headerLen
	if !q.Lower {
		same = q.End - fixedLen - a.field(atDomain)
		for name := q.Name(); same > headerLen && msg[same-1] == name[same-1-headerLen]; {
			same--
		}
	}
	return owners{a, a[atBody+recordEntry*a.field(atCount):], r.Order.perGroup(a.field(atExtra)), same}
}

func (o *owners) field(group, at int) int { return Answer(o.table).field(groupEntry*group + at) }

// group returns the name of a group and its records, the addresses first.
func (o *owners) group(g int) (name, records []byte) {
	return next(o.a[binary.LittleEndian.Uint32(o.table[groupEntry*g:]):])
}

// add records that the name of group g is written at offset at. It returns the name's compressed length and the target of its
// compression pointer. The pointer is 0 if the name shares no suffix with an earlier name.
func (o *owners) add(g, at int) (size, pointer int) {
	for ; g != NoGroup; g = o.field(g, groupParent) {
		p := &o.places[g]
		if p.at != 0 {
			return size + len(owner), int(p.at)
		}
		if asked := o.field(g, groupAsked); asked >= o.same {
			return size + len(owner), asked
		}
		if at+size <= maxPointer {
			p.at = uint16(at + size)
		}
		size += o.field(g, groupLabel)
	}
	return size + 1, 0
}

// write copies an owner name and its record to msg and returns the number of bytes written. The size and pointer arguments come
// from owners.add.
func write(msg, name []byte, size, pointer int, record []byte) int {
	if size > len(owner) || pointer == 0 {
		copy(msg[:size], name)
	}
	if pointer != 0 {
		binary.BigEndian.PutUint16(msg[size-len(owner):], 0xC000|uint16(pointer))
	}
	return size + copy(msg[size:], record)
}
