package fastpath

import (
	"bytes"
	"encoding/binary"
)

// owners writes the owner names of additional records as compression pointers to SRV targets.
// A target beyond pointer range is written out again, compressing any suffix that it shares
// with the first target (RFC 1035, section 4.1.4).
type owners struct {
	first   []byte // target of the first SRV record
	firstAt int    // message offset of the first target
}

func (a Answer) owners(order []uint16, q *Query) owners {
	if len(order) == 0 {
		return owners{}
	}
	record, _ := a.record(int(order[0]))
	return owners{record[targetAt:], q.End + targetAt}
}

// common finds the longest suffix that name shares with the first target. It returns the length
// of the unshared prefix and the suffix's message offset, which is 0 if only the root is shared.
func (o *owners) common(name []byte) (own, at int) {
	for own = 0; name[own] != 0; own += 1 + int(name[own]) {
		for at := 0; o.first[at] != 0; at += 1 + int(o.first[at]) {
			if len(o.first)-at == len(name)-own && bytes.Equal(o.first[at:], name[own:]) {
				return own, o.firstAt + at
			}
		}
	}
	return len(name), 0
}

// size returns the encoded length of an owner name that refers to target at the given offset.
func (o *owners) size(target []byte, at int) int {
	if at <= maxPointer {
		return len(owner)
	}
	own, end := o.common(target)
	if end == 0 {
		return own
	}
	return own + len(owner)
}

// write encodes target into msg as an owner name and returns the number of bytes written.
func (o *owners) write(msg, target []byte, at int) int {
	own := 0
	if at > maxPointer {
		if own, at = o.common(target); at == 0 {
			return copy(msg, target)
		}
		copy(msg, target[:own])
	}
	binary.BigEndian.PutUint16(msg[own:], 0xC000|uint16(at))
	return own + len(owner)
}
