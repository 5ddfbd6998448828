package recurse

import (
	"encoding/binary"
	"net/netip"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// Key identifies a cached answer.
type Key struct {
	Name        []byte // case-folded and in wire format
	Type, Class uint16
	CD, DO      bool
	Subnet      netip.Prefix // the client subnet, without bits beyond the prefix; optional
}

// maxKey is the length of the longest key: a name, type, class, flags and an IPv6 subnet.
const maxKey = 255 + 2 + 2 + 1 + 17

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
	b, _ = k.Subnet.AppendBinary(append(b, flags)) // never fails
	return b
}

// key returns the query's cache key.
func (q *Query) key() string {
	var name, key [maxKey]byte
	n, _ := dns.PackDomainName(catalog.Fold(q.Question.Name), name[:], 0, nil, false) // an invalid name is never answered
	k := Key{Name: name[:min(n, len(name))], Type: q.Question.Qtype, Class: q.Question.Qclass, CD: q.CD, DO: q.DO}
	k.Subnet = prefixOf(q.Subnet)
	return string(k.appendTo(key[:0]))
}

// sharedKey returns the cache key of the query without its client subnet.
func (q *Query) sharedKey() string {
	plain := *q
	plain.Subnet = nil
	return plain.key()
}
