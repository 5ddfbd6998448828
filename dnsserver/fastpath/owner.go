package fastpath

import "encoding/binary"

// owners compresses the names of one Targets reply as the DNS library does. A name ends in a pointer to the first place of its
// longest suffix that is within pointer range (RFC 1035, section 4.1.4).
type owners struct {
	a      Answer
	table  []byte // the entries of the groups
	places []place
	same   int // offset from which the question is spelled like the names in the records
}

// place is the state of a group in one reply.
type place struct {
	at               uint16 // offset of the name, or 0
	addresses, texts bool   // the reply has these records already
}

// owners returns the state for a reply that has only its question so far.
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

// add notes that the name of a group begins at an offset. It returns the compressed length of the name, and the offset that its
// pointer has. The offset is 0 if the name shares no suffix.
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

// write copies a record to msg. The size and the pointer of its owner name are the results of add.
func write(msg, name []byte, size, pointer int, record []byte) int {
	if size > len(owner) || pointer == 0 {
		copy(msg[:size], name)
	}
	if pointer != 0 {
		binary.BigEndian.PutUint16(msg[size-len(owner):], 0xC000|uint16(pointer))
	}
	return size + copy(msg[size:], record)
}
