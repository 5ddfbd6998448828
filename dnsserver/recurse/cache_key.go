package recurse

import (
	"encoding/binary"
	"net"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// Key identifies a cached answer.
type Key struct {
	Name        []byte // case-folded and in wire format
	Type, Class uint16
	CD, DO      bool
	Subnet      []byte // content of the client subnet option, without a scope or bits beyond the prefix; optional
}

// maxKey is the length of the longest key: a name, type, class, flags and an IPv6 subnet.
const maxKey = 255 + 2 + 2 + 1 + 20

// Flag bits in a key.
const (
	keyCD = 1 << iota
	keyDO
)

func (k *Key) appendTo(b []byte) []byte {
	var flags byte
	if k.CD {
		flags |= keyCD
	}
	if k.DO {
		flags |= keyDO
	}
	b = append(b, k.Name...)
	b = binary.BigEndian.AppendUint16(b, k.Type)
	b = binary.BigEndian.AppendUint16(b, k.Class)
	return append(append(b, flags), k.Subnet...)
}

// key returns the query's cache key.
func (q *Query) key() string {
	var name, key [maxKey]byte
	n, _ := dns.PackDomainName(catalog.Fold(q.Question.Name), name[:], 0, nil, false) // an invalid name is never answered
	k := Key{Name: name[:min(n, len(name))], Type: q.Question.Qtype, Class: q.Question.Qclass, CD: q.CD, DO: q.DO}
	if s := q.Subnet; s != nil {
		addr := s.Address
		if s.Family == 1 {
			addr = addr.To4()
		}
		bits := int(s.SourceNetmask)
		addr = addr.Mask(net.CIDRMask(bits, 8*len(addr)))
		k.Subnet = append([]byte{0, byte(s.Family), s.SourceNetmask, 0}, addr[:min(len(addr), (bits+7)/8)]...)
	}
	return string(k.appendTo(key[:0]))
}
