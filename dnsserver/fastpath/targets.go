package fastpath

import "encoding/binary"

func (a Answer) record(i int) (record []byte, group int) {
	e := a[atBody+recordEntry*i:]
	at, n := binary.LittleEndian.Uint32(e), binary.LittleEndian.Uint16(e[4:])
	return a[at : at+uint32(n)], int(binary.LittleEndian.Uint16(e[6:]))
}

// group returns the encoded records of group i and its address and TXT record counts.
func (a Answer) group(i int) (records []byte, addresses, texts int) {
	e := a[atBody+recordEntry*a.field(atCount)+groupEntry*i:]
	at := binary.LittleEndian.Uint32(e)
	return a[at:], int(binary.LittleEndian.Uint16(e[4:])), int(binary.LittleEndian.Uint16(e[6:]))
}

// next splits a group's length-prefixed records into the first record and the rest.
func next(records []byte) (record, rest []byte) {
	n := 2 + int(binary.LittleEndian.Uint16(records))
	return records[2:n], records[n:]
}

// plan says which parts of an Answer fit into the reply.
type plan struct {
	answers int
	texts   int // number of TXT records to include, taken in group order
	cut     bool
	bytes   int // maximum length of the reply, without OPT
}

// fit decides which records fit, using the slow path's rules: it drops TXT records from the end
// first, then SRV records along with their targets' addresses. The more flag means that order
// covers only some of the records, in which case all TXT records are omitted. fit reports
// false if no SRV record fits.
func (a Answer) fit(order []uint16, more bool, q *Query, r *Reply) (p plan, ok bool) {
	whole := q.End + a.field(atSize)
	size := whole
	if r.Room.Plain {
		size = q.End + a.field(atPlain) + len(order)*len(q.Name())
	}
	if !more && max(whole, size) <= min(r.Room.Size, maxPointer) {
		return plan{answers: len(order), texts: maxField, bytes: whole}, true // everything fits, which is the usual case
	}
	p = plan{cut: more, bytes: q.End}
	places := r.Order.perGroup(a.field(atExtra))
	names := a.owners(order, q)
	size = q.End
	at := q.End // offset of the record
	for _, i := range order {
		record, g := a.record(int(i))
		pointer := names.size(record[targetAt:], at+targetAt)
		at += len(record)
		bytes := len(record)
		plain := bytes - len(owner) + len(q.Name())
		if places[g] == 0 {
			places[g] = 1
			rest, n, _ := a.group(g)
			for range n {
				var rr []byte
				rr, rest = next(rest)
				bytes += pointer + len(rr)
				plain += len(record) - targetAt + len(rr)
			}
		}
		if r.Room.Plain {
			size += plain
		} else {
			size += bytes
		}
		if size > r.Room.Size {
			p.cut = true
			return p, p.answers > 0
		}
		p.answers++
		p.bytes += bytes
	}
	if !more {
		a.fitTexts(&p, order, size, q, r)
	}
	return p, true
}

// fitTexts adds to p as many TXT records as fit in the space left after all answers.
func (a Answer) fitTexts(p *plan, order []uint16, size int, q *Query, r *Reply) {
	places := r.Order.perGroup(a.field(atExtra))
	names := a.owners(order, q)
	at := q.End
	for _, i := range order {
		record, g := a.record(int(i))
		pointer := names.size(record[targetAt:], at+targetAt)
		at += len(record)
		if places[g] != 0 {
			continue
		}
		places[g] = 1
		target := pointer
		if r.Room.Plain {
			target = len(record) - targetAt
		}
		rest, addresses, texts := a.group(g)
		for n := range addresses + texts {
			var rr []byte
			rr, rest = next(rest)
			if n < addresses {
				continue
			}
			if size += target + len(rr); size > r.Room.Size {
				return
			}
			p.texts++
			p.bytes += pointer + len(rr)
		}
	}
}

func (a Answer) writeTargets(msg []byte, q *Query, r *Reply) (n int, cut, ok bool) {
	count := a.field(atCount)
	k := min(count, r.Room.Answers)
	// Do not shuffle more records than could possibly fit.
	k = min(k, r.Room.Size/targetAt)
	order := r.Order.pick(count, k)
	p, ok := a.fit(order, k < count, q, r)
	if !ok || p.bytes+q.OPTLen(r) > len(msg) {
		return 0, false, false
	}
	order = order[:p.answers]
	places := r.Order.perGroup(a.field(atExtra))
	n = q.End
	var domain []byte // as the question spells it
	if !q.Lower {
		domain = q.spelled(msg, a.field(atDomain))
	}
	for _, i := range order {
		record, g := a.record(int(i))
		if places[g] == 0 {
			places[g] = uint16(n + targetAt)
		}
		n += copy(msg[n:], record)
		if len(domain) > 0 {
			copy(msg[n-len(domain):], domain)
		}
	}
	extra, texts := 0, p.texts
	names := a.owners(order, q)
	for _, i := range order {
		record, g := a.record(int(i))
		at := places[g]
		if at == 0 {
			continue // already written
		}
		places[g] = 0
		rest, na, nt := a.group(g)
		nt = min(nt, texts)
		texts -= nt
		for range na + nt {
			var rr []byte
			rr, rest = next(rest)
			n += names.write(msg[n:], record[targetAt:], int(at))
			n += copy(msg[n:], rr)
			extra++
		}
	}
	flags := uint16(a.field(atFlags))
	if p.cut && r.TC {
		flags |= FlagTC
	}
	q.writeHeader(msg, r, flags, p.answers, 0, extra)
	return q.appendOPT(msg, n, r), p.cut, true
}
