package fastpath

import (
	"bytes"
	"encoding/binary"
	"strings"

	"consul.internal/internal/fault"
)

// Zone describes a zone for NewNegative.
type Zone struct {
	// Domains lists the zone's domain names, case-folded and fully qualified.
	Domains []string
	// Services and Nodes list the label sequences that may appear between a service or node name
	// and the domain, such as "service" or "service.dc1".
	Services, Nodes []string
	// TTL is the SOA record's TTL; the rest are its timer fields. All are in seconds.
	TTL, Refresh, Retry, Expire, Minimum uint32
}

// Negative writes replies for services and nodes that do not exist. It is immutable.
type Negative struct {
	suffixes []suffix
	timers   [timersLen]byte
	ttl      uint32
}

type suffix struct {
	name   []byte // in wire format
	domain int    // length of name's domain suffix
	node   bool
}

// First labels of the names in the SOA record.
var (
	nsLabel         = []byte("\x02ns")
	hostmasterLabel = []byte("\x0ahostmaster")
)

// NewNegative precomputes the name suffixes and SOA record for negative replies in z.
func NewNegative(z Zone) (*Negative, error) {
	n := &Negative{ttl: z.TTL}
	for i, v := range []uint32{z.Refresh, z.Retry, z.Expire, z.Minimum} {
		binary.BigEndian.PutUint32(n.timers[4*i:], v)
	}
	for _, d := range z.Domains {
		domain, err := packName(d)
		if err != nil {
			return nil, err
		}
		add := func(before []string, node bool) error {
			for _, b := range before {
				name, err := packName(b + "." + d)
				if err != nil {
					return err
				}
				n.suffixes = append(n.suffixes, suffix{name, len(domain), node})
			}
			return nil
		}
		if err := add(z.Services, false); err != nil {
			return nil, err
		}
		if err := add(z.Nodes, true); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// packName returns a name in wire format, or an error if Parse would not accept it.
func packName(name string) ([]byte, error) {
	var out []byte
	for l := range strings.SplitSeq(strings.TrimSuffix(name, "."), ".") {
		if l == "" || len(l) > 63 || len(out)+1+len(l) >= maxName {
			return nil, fault.Newf(fault.Invalid, "cannot prepare negative DNS answers: %.100q is not a valid domain", name)
		}
		out = append(append(out, byte(len(l))), l...)
	}
	return append(out, 0), nil
}

// Split extracts the service or node name from q. If that service or node does not exist, the
// answer is NXDOMAIN. Split reports false for any other form of name.
func (n *Negative) Split(q *Query) (label []byte, node, ok bool) {
	name := q.Name()
	first := 1 + int(name[0])
	label = name[1:first]
	if i := n.find(name[first:]); i >= 0 {
		if label[0] == '_' {
			return nil, false, false
		}
		return label, n.suffixes[i].node, true
	}
	if name[first] == 0 {
		return nil, false, false
	}
	second := first + 1 + int(name[first])
	i := n.find(name[second:])
	if i < 0 || n.suffixes[i].node {
		return nil, false, false
	}
	tag, label := label, name[first+1:second]
	switch {
	case tag[0] == '_' && label[0] == '_': // RFC 2782: _name._tag
		return tag[1:], false, len(tag) > 1
	case tag[0] == '_' || label[0] == '_':
		return nil, false, false
	}
	return label, false, true
}

// IsPlain reports whether q asks for a service or node by its name alone, without a tag or a protocol.
func (n *Negative) IsPlain(q *Query) bool {
	name := q.Name()
	return n.find(name[1+int(name[0]):]) >= 0 && name[1] != '_'
}

func (n *Negative) find(rest []byte) int {
	for i := range n.suffixes {
		if bytes.Equal(n.suffixes[i].name, rest) {
			return i
		}
	}
	return -1
}

// Write overwrites a query that Split has accepted with an NXDOMAIN reply.
func (n *Negative) Write(msg []byte, q *Query, r *Reply) (length int, ok bool) {
	for rest := q.Name(); rest[0] != 0; rest = rest[1+int(rest[0]):] {
		if i := n.find(rest); i >= 0 {
			return q.writeSOA(msg, r, rcodeNameError, n.suffixes[i].domain, n.ttl, n.timers[:])
		}
	}
	return 0, false
}

// respellSOA writes an SOA-only answer for a mixed-case query name. The record is encoded again, because its compression pointers
// depend on the case of the question.
func (a Answer) respellSOA(msg []byte, q *Query, r *Reply) (length int, ok bool) {
	const ttlAt = len(owner) + fixedLen
	body := a[atBody:]
	return q.writeSOA(msg, r, a.Rcode(), a.field(atDomain), binary.BigEndian.Uint32(body[ttlAt:]), body[len(body)-timersLen:])
}

// writeSOA overwrites the query in msg with a reply containing only the SOA record. The zone's name is a suffix of the query name,
// and domain is its length in bytes.
func (q *Query) writeSOA(msg []byte, r *Reply, rcode, domain int, ttl uint32, timers []byte) (length int, ok bool) {
	// The SOA owner name must be lower case, so it can only point to a lower-case suffix of the question. The labels before that
	// suffix are written in full.
	name := q.Name()[len(q.Name())-domain:]
	literalLen := 0
	for asked := q.spelled(msg, domain); !q.Lower && !bytes.Equal(asked[literalLen:], name[literalLen:]); {
		literalLen += 1 + int(name[literalLen])
	}
	ownerLen := literalLen + len(owner)
	if name[literalLen] == 0 {
		ownerLen = domain
	}
	const fieldsLen = 2 + 2 + 4 + 2 + 4 + timersLen // type, class, TTL, data length, serial and timers
	size := q.End + ownerLen + len(nsLabel) + len(owner) + len(hostmasterLabel) + len(owner) + fieldsLen
	uncompressedSize := q.End + domain + len(nsLabel) + domain + len(hostmasterLabel) + domain + fieldsLen
	if size > r.Room.Size || (r.Room.Plain && uncompressedSize > r.Room.Size) || size+q.OPTLen(r) > len(msg) {
		return 0, false
	}
	q.writeHeader(msg, r, FlagAA|uint16(rcode), 0, 1, 0)
	pointer := 0xC000 | uint16(q.End-fixedLen-domain+literalLen)
	b := append(msg[q.End:q.End], name[:literalLen]...)
	if name[literalLen] == 0 {
		b = append(b, 0)
	} else {
		b = binary.BigEndian.AppendUint16(b, pointer)
	}
	if literalLen > 0 {
		pointer = 0xC000 | uint16(q.End)
	}
	b = append(b, 0, typeSOA, 0, classIN)
	b = binary.BigEndian.AppendUint32(b, ttl)
	b = binary.BigEndian.AppendUint16(b, uint16(len(nsLabel)+len(hostmasterLabel)+2*len(owner)+4+timersLen))
	b = append(b, nsLabel...)
	b = binary.BigEndian.AppendUint16(b, pointer)
	b = append(b, hostmasterLabel...)
	b = binary.BigEndian.AppendUint16(b, pointer)
	b = binary.BigEndian.AppendUint32(b, r.Serial)
	b = append(b, timers...)
	return q.appendOPT(msg, q.End+len(b), r), true
}

const (
	rcodeNameError = 3
	rcodeRefused   = 5
	typeSOA        = 6
	timersLen      = 16 // refresh, retry, expire and minimum of an SOA record
)
