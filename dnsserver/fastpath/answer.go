package fastpath

import (
	"encoding/binary"

	"consul.internal/internal/fault"
)

// Answer is the packed part of a reply that follows the question. It is immutable.
//
// It begins with a header of two-byte fields at the offsets defined below. The layout of the
// rest depends on the answer's shape: static, addresses, targets or drawn.
type Answer []byte

// Offsets of the header's fields.
const (
	atShape = 2 * iota
	atLower // 1 if valid only for names in lower case
	atFlags // reply flags: AA and the response code
	atCount // number of records in the answer section
	// atNs holds a count that depends on the answer's shape. For static, it counts authority records; for drawn, locality levels;
	// and for addresses, the instances that WithInstances added.
	atNs
	// atExtra depends on the answer's shape. For static, it counts additional records; for targets, groups. For drawn, it holds
	// Drawn.Largest.
	atExtra
	atWidth // addresses, drawn: length of a record
	// atMost is the maximum number of records per reply, or 0 for no limit (addresses, drawn). For targets it is Targets.MostExtra.
	atMost
	atSerial  // static: offset of the SOA serial in the body, or noSerial
	atPlain   // static: uncompressed reply length; targets: uncompressed length of all records
	atSize    // static: reply length; targets: uncompressed length of the TXT records
	atDomain  // length of the domain at the end of the query name, if the records repeat it; see SetDomain
	atMarks   // bit set of Marks
	atLevel   // Label.Level
	atService // Label.Service
	atBody
)

const (
	shapeStatic = iota
	shapeAddresses
	shapeTargets
	shapeDrawn

	noSerial = 1<<16 - 1
	// maxPointer is the largest offset that a compression pointer can have (RFC 1035, section
	// 4.1.4).
	maxPointer = 1<<14 - 1
	// maxField is the largest value that fits in a two-byte header field.
	maxField = 1<<16 - 1
)

// owner is a compression pointer to the name in the question.
var owner = [2]byte{0xC0, headerLen}

func (a Answer) field(at int) int { return int(binary.LittleEndian.Uint16(a[at:])) }

// Static is a reply whose records have a fixed order.
type Static struct {
	Flags              uint16 // AA and the response code
	Lower              bool   // valid only for names in lower case
	Answers, Ns, Extra int    // number of records in each section
	Body               []byte // wire-format records following the question
	Plain, Size        int    // uncompressed and compressed reply length, excluding the OPT record
	Serial             int    // offset of the SOA serial in Body, or -1
}

// Addresses is a reply whose records differ only in their addresses.
type Addresses struct {
	Flags uint16
	Most  int // maximum records per reply; 0 means no limit
	// Records lists the wire-format records in catalog order. Each owner name is a compression
	// pointer to the question.
	Records [][]byte
}

var errUnsupported = fault.Newf(fault.Invalid, "this DNS answer cannot be cached in encoded form; it is built for each query instead")

func head(shape, flags int, lowerOnly bool) Answer {
	a := make(Answer, atBody)
	a.set(atShape, shape)
	a.set(atFlags, flags)
	if lowerOnly {
		a.set(atLower, 1)
	}
	a.set(atSerial, noSerial)
	return a
}

func (a Answer) set(at, v int) { binary.LittleEndian.PutUint16(a[at:], uint16(v)) }

func (s *Static) Pack() (Answer, error) {
	if max(s.Plain, s.Size, len(s.Body)) > maxField || (s.Serial >= 0 && s.Serial+4 > len(s.Body)) {
		return nil, errUnsupported
	}
	a := head(shapeStatic, int(s.Flags), s.Lower)
	a.set(atCount, s.Answers)
	a.set(atNs, s.Ns)
	a.set(atExtra, s.Extra)
	a.set(atPlain, s.Plain)
	a.set(atSize, s.Size)
	if s.Serial >= 0 {
		a.set(atSerial, s.Serial)
	}
	return append(a, s.Body...), nil
}

func (s *Addresses) Pack() (Answer, error) {
	if len(s.Records) == 0 || len(s.Records) > MaxRecords {
		return nil, errUnsupported
	}
	width := len(s.Records[0])
	a := head(shapeAddresses, int(s.Flags), false)
	a.set(atCount, len(s.Records))
	a.set(atWidth, width)
	a.set(atMost, min(s.Most, MaxRecords))
	for _, r := range s.Records {
		if len(r) != width || width <= len(owner) || [2]byte(r) != owner {
			return nil, errUnsupported
		}
		a = append(a, r...)
	}
	return a, nil
}

// WithInstances appends an instance table to a packed Addresses answer, so that its replies shuffle instances instead of records.
// records[i] is the index of the record of instance i, or -1 if the instance has no record. Every record must belong to at least
// one instance.
func (a Answer) WithInstances(records []int) (Answer, error) {
	if len(records) > MaxRecords {
		return nil, errUnsupported
	}
	a.set(atNs, len(records))
	for _, i := range records {
		a = binary.LittleEndian.AppendUint16(a, uint16(i))
	}
	return a, nil
}

// Marks are flags for properties of an answer that are not encoded in its records.
type Marks uint16

const (
	Stale    Marks = 1 << iota // the data is stale, so the reply needs Reply.Stale
	ByClient                   // the answer is valid only for the client's address or subnet
	NeedsAll                   // set the TC flag if any record is omitted
	// ByLocality marks a placeholder without records. The real answers depend on the client's locality and are stored under
	// Query.LocalKey.
	ByLocality
	Uncounted // no limit on the number of records, only on the message size
	Empty     // the answer section has no records
	Missing   // the name has no instance or record
)

// Mark adds m to the answer's marks. Call it only before the answer is in use.
func (a Answer) Mark(m Marks) { a.set(atMarks, a.field(atMarks)|int(m)) }

// Has reports whether the answer has any of the marks in m.
func (a Answer) Has(m Marks) bool { return Marks(a.field(atMarks))&m != 0 }

// Signpost returns an empty placeholder answer marked ByLocality, which tells the reader to look up Query.LocalKey instead.
func Signpost() Answer {
	a := head(shapeStatic, 0, false)
	a.Mark(ByLocality)
	return a
}

// Label identifies the metrics that count a reply. The caller assigns both numbers; 0 means none.
type Label struct {
	Level   uint8
	Service uint16
}

// SetLabel sets the answer's metrics label. Call it only before the answer is in use. A Drawn answer ignores l.Level and uses
// Drawn.Levels instead.
func (a Answer) SetLabel(l Label) {
	a.set(atLevel, int(l.Level))
	a.set(atService, int(l.Service))
}

// SetDomain records the wire-format length of the zone's domain, which lets the answer serve mixed-case query names. The answer
// must be the zone's SOA record alone, or SRV records whose targets all end in the domain. Call SetDomain only before the answer is
// in use.
func (a Answer) SetDomain(length int) { a.set(atDomain, length) }

// Rcode returns the response code.
func (a Answer) Rcode() int { return a.field(atFlags) & 0xF }

// Write overwrites the query at the start of msg with the reply. It returns the reply's length
// and whether records were dropped to make it fit. If the slow path must answer, ok is false
// and msg is unchanged.
func (a Answer) Write(msg []byte, q *Query, r *Reply) (n int, cut, ok bool) {
	r.Label = Label{uint8(a.field(atLevel)), uint16(a.field(atService))}
	if !q.Lower && a.field(atLower) != 0 {
		if a.field(atDomain) == 0 {
			return 0, false, false
		}
		if a.field(atShape) == shapeStatic {
			n, ok = a.respellSOA(msg, q, r)
			return n, false, ok
		}
	}
	switch a.field(atShape) {
	case shapeStatic:
		return a.writeStatic(msg, q, r)
	case shapeAddresses:
		return a.writeAddresses(msg, q, r)
	case shapeDrawn:
		return a.writeDrawn(msg, q, r)
	default:
		return a.writeTargets(msg, q, r)
	}
}

func (a Answer) writeStatic(msg []byte, q *Query, r *Reply) (n int, cut, ok bool) {
	size := a.field(atSize)
	if r.Room.Plain {
		size = a.field(atPlain)
	}
	body := a[atBody:]
	if size > r.Room.Size || a.field(atCount) > r.Room.Answers || q.End+len(body)+q.OPTLen(r) > len(msg) {
		return 0, false, false
	}
	q.writeHeader(msg, r, uint16(a.field(atFlags)), a.field(atCount), a.field(atNs), a.field(atExtra))
	n = q.End + copy(msg[q.End:], body)
	if at := a.field(atSerial); at != noSerial {
		binary.BigEndian.PutUint32(msg[q.End+at:], r.Serial)
	}
	return q.appendOPT(msg, n, r), false, true
}

// fitting returns how many address records of width bytes each fit into the reply.
func (q *Query) fitting(width int, r *Reply) int {
	if r.Room.Plain {
		width += len(q.Name()) - len(owner)
	}
	return min(r.Room.Answers, (r.Room.Size-q.End)/width)
}

func (a Answer) writeAddresses(msg []byte, q *Query, r *Reply) (n int, cut, ok bool) {
	count, width := a.field(atCount), a.field(atWidth)
	k := count
	if most := a.field(atMost); most > 0 {
		k = min(k, most)
	}
	if fit := q.fitting(width, r); k > fit {
		k, cut = fit, true
	}
	if k <= 0 || q.End+k*width+q.OPTLen(r) > len(msg) {
		return 0, false, false
	}
	flags := uint16(a.field(atFlags))
	if cut && r.TC {
		flags |= FlagTC
	}
	q.writeHeader(msg, r, flags, k, 0, 0)
	n = q.End
	records := a[atBody:]
	if count == 1 {
		n += copy(msg[n:], records)
		return q.appendOPT(msg, n, r), cut, true
	}
	for _, i := range r.Order.distinct(count, k, records[count*width:][:2*a.field(atNs)]) {
		n += copy(msg[n:n+width], records[int(i)*width:])
	}
	return q.appendOPT(msg, n, r), cut, true
}
