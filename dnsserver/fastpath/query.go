package fastpath

import (
	"encoding/binary"
	"strings"

	"consul.internal/steer"
)

// DNS message field lengths and header flags (RFC 1035, section 4.1.1).
const (
	headerLen = 12
	typeLen   = 2
	fixedLen  = 2 * typeLen // type and class of a question

	FlagQR = 1 << 15
	FlagAA = 1 << 10
	FlagTC = 1 << 9
	FlagRD = 1 << 8
	FlagRA = 1 << 7
	flagAD = 1 << 5
	FlagCD = 1 << 4

	maxName = 255 // RFC 1035, section 3.1

	localityLen = 2 // length of the locality that LocalKey appends

	classIN = 1
	typeOPT = 41
	// optLen is the length of an OPT record without options (RFC 6891, section 6.1.2).
	optLen = 11

	// plainSize is the largest UDP reply, in bytes, that every client accepts.
	plainSize = 512
)

// Query is a DNS query decoded by Parse. It can be reused across calls.
type Query struct {
	// Key[:KeyLen] is the table key: the case-folded name in wire format, followed by the type.
	Key    [maxName + typeLen + localityLen]byte
	KeyLen int
	End    int    // offset of the end of the question
	Type   uint16 // query type
	Flags  uint16 // flags echoed in the reply: RD and CD
	EDNS   bool   // the query has an OPT record
	AD, DO bool   // the query has these flags
	Size   int    // UDP size from the OPT record, at least 512
	// Cookie is the DNS cookie of the query. CookieLen is 0, clientLen or cookieLen.
	Cookie    [cookieLen]byte
	CookieLen int
	Lower     bool // the name is in lower case

	subnet    [maxSubnet]byte // content of the client subnet option
	subnetLen int             // 0 without the option
}

// Name returns the query name, case-folded and in wire format.
func (q *Query) Name() []byte { return q.Key[:q.KeyLen-typeLen] }

// LocalKey returns the table key for the clients of one locality.
func (q *Query) LocalKey(locality uint16) []byte {
	return binary.BigEndian.AppendUint16(q.Key[:q.KeyLen], locality)
}

// spelled returns the last n bytes of the query name in msg, in their original case.
func (q *Query) spelled(msg []byte, n int) []byte { return msg[q.End-fixedLen-n : q.End-fixedLen] }

// lower maps each byte allowed in fast-path names (letters, digits, hyphen and underscore) to
// its lower-case form, and every other byte to 0.
var lower = func() (t [256]byte) {
	for c := byte('a'); c <= 'z'; c++ {
		t[c], t[c-'a'+'A'] = c, c
	}
	for c := byte('0'); c <= '9'; c++ {
		t[c] = c
	}
	t['-'], t['_'] = '-', '_'
	return t
}()

// Parse decodes the common form of query into q: one class IN question with a simple name, and
// an optional OPT record with no options other than a cookie and a client subnet. It reports false
// for any other message, valid or not.
func Parse(msg []byte, q *Query) bool {
	// The shortest name has one letter.
	if len(msg) < headerLen+3+fixedLen {
		return false
	}
	flags := binary.BigEndian.Uint16(msg[2:])
	counts := binary.BigEndian.Uint64(msg[4:])
	const oneQuestion = 1 << 48
	if flags&^(FlagRD|flagAD|FlagCD) != 0 || (counts != oneQuestion && counts != oneQuestion+1) {
		return false
	}
	q.Flags, q.AD, q.DO = flags&(FlagRD|FlagCD), flags&flagAD != 0, false
	rest, ok := q.readName(msg[headerLen:])
	if !ok || len(rest) < fixedLen || binary.BigEndian.Uint16(rest[typeLen:]) != classIN {
		return false
	}
	q.Type = binary.BigEndian.Uint16(rest)
	copy(q.Key[q.KeyLen:], rest[:typeLen])
	q.KeyLen += typeLen
	rest = rest[fixedLen:]
	q.End = len(msg) - len(rest)
	q.EDNS, q.Size, q.CookieLen, q.subnetLen = counts != oneQuestion, 0, 0, 0
	if !q.EDNS {
		return len(rest) == 0
	}
	// Check the OPT record. Its layout is: root name, type, UDP size, extended response code and
	// version (both must be 0), flags, options length.
	if len(rest) < optLen || rest[0] != 0 || binary.BigEndian.Uint16(rest[1:]) != typeOPT ||
		rest[5] != 0 || rest[6] != 0 || int(binary.BigEndian.Uint16(rest[9:])) != len(rest)-optLen {
		return false
	}
	if len(rest) > optLen && !q.readOptions(rest[optLen:]) {
		return false
	}
	q.Size, q.DO = max(int(binary.BigEndian.Uint16(rest[optSize:])), plainSize), rest[optFlags]&flagDO != 0
	return true
}

// readName copies the folded name into Key and returns the bytes after it.
func (q *Query) readName(b []byte) (rest []byte, ok bool) {
	at := 0
	q.Lower = true
	for {
		if at >= len(b) {
			return nil, false
		}
		n := int(b[at])
		if n == 0 {
			break
		}
		// A length above 63 is either invalid or a compression pointer, which a question never needs.
		if n > 63 || at+1+n >= len(b) || at+1+n >= maxName {
			return nil, false
		}
		q.Key[at] = byte(n)
		for i := at + 1; i <= at+n; i++ {
			c := lower[b[i]]
			if c == 0 {
				return nil, false
			}
			if c != b[i] {
				q.Lower = false
			}
			q.Key[i] = c
		}
		at += 1 + n
	}
	if at == 0 {
		return nil, false // the root is outside the zone
	}
	q.Key[at] = 0
	q.KeyLen = at + 1
	return b[at+1:], true
}

// Room limits the size of a reply.
type Room struct {
	Size    int  // in bytes, without the OPT record
	Answers int  // records in the answer section
	Plain   bool // measure Size as if names were uncompressed
}

// Reply holds the per-reply parameters that do not depend on the Answer.
type Reply struct {
	RA     bool            // recursion is available to the client
	TC     bool            // set the TC flag if records are omitted
	Serial uint32          // serial number to put in the SOA record
	Cookie [cookieLen]byte // cookie to send if the query included one
	Stale  bool            // add Extended DNS Error 3 (Stale Answer)
	Scope  uint8           // scope prefix length for the client subnet, if the query has one
	Seed   uint64          // for steer.Picker.Pick
	Room   Room
	Order  Order
	Label  Label // set by Answer.Write

	picker steer.Picker
}

// writeHeader rewrites the query header in msg as a reply header.
func (q *Query) writeHeader(msg []byte, r *Reply, flags uint16, an, ns, ar int) {
	flags |= FlagQR | q.Flags
	if r.RA {
		flags |= FlagRA
	}
	if q.EDNS {
		ar++
	}
	binary.BigEndian.PutUint16(msg[2:], flags)
	binary.BigEndian.PutUint16(msg[6:], uint16(an))
	binary.BigEndian.PutUint16(msg[8:], uint16(ns))
	binary.BigEndian.PutUint16(msg[10:], uint16(ar))
}

// Truncate removes the records from a reply that was written for r, and sets its TC flag. It returns the new length.
func (q *Query) Truncate(reply []byte, r *Reply) int {
	q.writeHeader(reply, r, binary.BigEndian.Uint16(reply[2:])|FlagTC, 0, 0, 0)
	return q.End + copy(reply[q.End:], reply[len(reply)-q.OPTLen(r):])
}

// Refuse overwrites the query at the start of msg with a REFUSED reply. It returns the length, or 0 if msg is too short.
func (q *Query) Refuse(msg []byte, r *Reply) int {
	if q.End+q.OPTLen(r) > len(msg) {
		return 0
	}
	q.writeHeader(msg, r, rcodeRefused, 0, 0, 0)
	return q.appendOPT(msg, q.End, r)
}

// Text returns the query name in dotted presentation format.
func (q *Query) Text() string {
	var b strings.Builder
	for name := q.Name(); len(name) > 1; {
		n := 1 + int(name[0])
		b.Write(name[1:n])
		b.WriteByte('.')
		name = name[n:]
	}
	return b.String()
}
