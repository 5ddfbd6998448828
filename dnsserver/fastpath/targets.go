package fastpath

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Targets is a reply consisting of SRV records, the addresses of their targets and the TXT records of their nodes.
type Targets struct {
	Flags     uint16
	Name      []byte // the query name in wire format and lower case
	Records   []Target
	Groups    []Group
	MostExtra int // stop adding nodes' TXT records once the additional section has this many records
}

// Target is an SRV record. Several records may have the same target or the same node.
type Target struct {
	Record      []byte // wire format; the owner name points to the question, and the target is uncompressed
	Group, Node int    // indexes in Targets.Groups of the target's addresses and of the node's TXT records
}

// NoGroup is the group index that means none. As a Target.Node it means that the node has no TXT records.
const NoGroup = maxField

// Group holds the additional records of one name, with their owner names omitted.
type Group struct {
	Name             []byte // wire format
	Addresses, Texts [][]byte
}

// Field offsets and entry sizes of the record table and the group table, which follow a Targets answer's header. Each entry begins
// with the four-byte offset of its data. In the data, each name and each record has a two-byte length prefix. Every suffix of a
// group's name also has an entry in the group table.
const (
	recordGroup = 4
	recordNode  = 6
	recordEntry = 8

	groupAddresses = 4  // number of address records
	groupTexts     = 6  // number of TXT records
	groupParent    = 8  // the group of the name without its first label, or NoGroup
	groupLabel     = 10 // encoded length of the first label
	groupAsked     = 12 // offset of the name in the question, or 0
	groupEntry     = 14

	// targetAt is the offset of the target in an SRV record, after the owner, type, class, TTL,
	// length, priority, weight and port.
	targetAt = 2 + 10 + 6
)

// withSuffixes returns s.Groups plus an empty group for every name suffix that has no group yet. parents[i] is the index of the
// group for the name of groups[i] without its first label.
func (s *Targets) withSuffixes() (groups []Group, parents []int) {
	groups = slices.Clone(s.Groups)
	index := map[string]int{"\x00": NoGroup}
	for i, g := range groups {
		index[string(g.Name)] = i
	}
	for i := 0; i < len(groups); i++ {
		suffix := groups[i].Name[1+int(groups[i].Name[0]):]
		if _, known := index[string(suffix)]; !known {
			index[string(suffix)] = len(groups)
			groups = append(groups, Group{Name: suffix})
		}
		parents = append(parents, index[string(suffix)])
	}
	return groups, parents
}

func (s *Targets) Pack() (Answer, error) {
	root := func(g Group) bool { return len(g.Name) < 2 }
	if len(s.Records) == 0 || len(s.Records) > MaxRecords || slices.ContainsFunc(s.Groups, root) {
		return nil, errUnsupported
	}
	groups, parents := s.withSuffixes()
	a := head(shapeTargets, int(s.Flags), true)
	a = append(a, make([]byte, recordEntry*len(s.Records)+groupEntry*len(groups))...)
	entry, largest, plain, texts := atBody, len(groups), 0, 0
	add := func(size int, data [][]byte, fields ...int) {
		binary.LittleEndian.PutUint32(a[entry:], uint32(len(a)))
		for i, v := range fields {
			a.set(entry+4+2*i, v)
			largest = max(largest, v)
		}
		for _, b := range data {
			a = append(binary.LittleEndian.AppendUint16(a, uint16(len(b))), b...)
			largest = max(largest, len(b))
		}
		entry += size
	}
	for _, r := range s.Records {
		if len(r.Record) <= targetAt || [2]byte(r.Record) != owner {
			return nil, errUnsupported
		}
		add(recordEntry, [][]byte{r.Record}, r.Group, r.Node)
		plain += len(s.Name) + len(r.Record) - len(owner)
	}
	for i, g := range groups {
		asked := 0
		for at := 0; s.Name[at] != 0; at += 1 + int(s.Name[at]) {
			if bytes.Equal(s.Name[at:], g.Name) {
				asked = headerLen + at
			}
		}
		data := slices.Concat([][]byte{g.Name}, g.Addresses, g.Texts)
		add(groupEntry, data, len(g.Addresses), len(g.Texts), parents[i], 1+int(g.Name[0]), asked)
		for _, r := range g.Addresses {
			plain += len(g.Name) + len(r)
		}
		for _, r := range g.Texts {
			texts += len(g.Name) + len(r)
		}
	}
	if largest > maxField {
		return nil, errUnsupported
	}
	a.set(atCount, len(s.Records))
	a.set(atExtra, len(groups))
	a.set(atMost, s.MostExtra)
	a.set(atPlain, min(plain+texts, maxField))
	a.set(atSize, min(texts, maxField))
	return a, nil
}

func (a Answer) record(i uint16) (record []byte, group, node int) {
	e := a[atBody+recordEntry*int(i):]
	record, _ = next(a[binary.LittleEndian.Uint32(e):])
	return record, e.field(recordGroup), e.field(recordNode)
}

// next splits length-prefixed data into the first part and the rest.
func next(data []byte) (first, rest []byte) {
	n := 2 + int(binary.LittleEndian.Uint16(data))
	return data[2:n], data[n:]
}

// counted returns how many bytes name counts against r.Room.Size, given its compressed length.
func (r *Reply) counted(name []byte, compressed int) int {
	if r.Room.Plain {
		return len(name)
	}
	return compressed
}

// fit returns how many SRV records fit along with their targets' addresses, and how many bytes of r.Room the resulting reply uses.
func (a Answer) fit(msg []byte, order []uint16, q *Query, r *Reply) (answers, size int) {
	names := a.owners(msg, q, r)
	size = q.End
	at := q.End // offset of the record
	for n, i := range order {
		record, g, _ := a.record(i)
		names.add(g, at+targetAt)
		at += len(record)
		more := r.counted(q.Name(), len(owner)) + len(record) - len(owner)
		if p := &names.places[g]; !p.addresses {
			p.addresses = true
			name, rest := names.group(g)
			compressed, _ := names.add(g, at)
			for range names.field(g, groupAddresses) {
				var rr []byte
				rr, rest = next(rest)
				more += r.counted(name, compressed) + len(rr)
			}
		}
		if size+more > r.Room.Size {
			return n, size
		}
		size += more
	}
	return len(order), size
}

// writeTargets writes an SRV reply. It shortens an oversized reply as the slow path does: it first drops TXT records from the end,
// and then SRV records along with their targets' addresses.
func (a Answer) writeTargets(msg []byte, q *Query, r *Reply) (n int, cut, ok bool) {
	count, capacity := a.field(atCount), len(msg)-q.OPTLen(r)
	// Do not shuffle more records than could possibly fit.
	order := r.Order.pick(count, min(count, r.Room.Answers, r.Room.Size/targetAt))
	spare := r.Room.Size // bytes left for TXT records
	// Usually everything fits even without compression.
	if len(order) < count || q.End+a.field(atPlain) > min(r.Room.Size, capacity) {
		answers, size := a.fit(msg, order, q, r)
		order, cut, spare = order[:answers], answers < count, min(spare-size, a.field(atSize))
		if cut {
			spare = 0
		}
		if answers == 0 || size+spare > capacity {
			return 0, false, false
		}
	}
	names := a.owners(msg, q, r)
	n = q.End
	var domain []byte // the domain in the letter case of the question
	if !q.Lower {
		domain = q.spelled(msg, a.field(atDomain))
	}
	for _, i := range order {
		record, g, _ := a.record(i)
		names.add(g, n+targetAt)
		n += copy(msg[n:], record)
		if len(domain) > 0 {
			copy(msg[n-len(domain):], domain)
		}
	}
	n, extra := names.writeExtra(msg, n, order, spare, r)
	flags := uint16(a.field(atFlags))
	if cut && r.TC {
		flags |= FlagTC
	}
	q.writeHeader(msg, r, flags, len(order), 0, extra)
	return q.appendOPT(msg, n, r), cut, true
}

// writeExtra writes the additional records at offset n, using at most spare bytes of r.Room for TXT records. It returns the end
// offset and the number of records written.
func (o *owners) writeExtra(msg []byte, n int, order []uint16, spare int, r *Reply) (end, extra int) {
	var rr []byte
	for _, i := range order {
		_, g, node := o.a.record(i)
		if p := &o.places[g]; !p.addresses {
			p.addresses = true
			name, rest := o.group(g)
			size, pointer := o.add(g, n)
			for range o.field(g, groupAddresses) {
				rr, rest = next(rest)
				n += write(msg[n:], name, size, pointer, rr)
				extra++
			}
		}
		if node == NoGroup || o.places[node].texts || spare <= 0 || extra >= o.a.field(atMost) {
			continue
		}
		o.places[node].texts = true
		name, rest := o.group(node)
		for range o.field(node, groupAddresses) {
			_, rest = next(rest)
		}
		for range o.field(node, groupTexts) {
			rr, rest = next(rest)
			size, pointer := o.add(node, n)
			if spare -= r.counted(name, size) + len(rr); spare < 0 {
				break
			}
			n += write(msg[n:], name, size, pointer, rr)
			extra++
		}
	}
	return n, extra
}
