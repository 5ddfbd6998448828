package fastpath

import (
	"encoding/binary"
	"net/netip"
)

// Codes and lengths of EDNS options.
const (
	optionHead = 4 // code and length

	optionSubnet = 8 // RFC 7871
	subnetHead   = 4 // family, source prefix length and scope prefix length
	maxSubnet    = subnetHead + 16

	optionCookie = 10
	cookieLen    = 24 // a full DNS cookie (RFC 9018)
	clientLen    = 8  // the client part of a cookie

	optionError = 15 // RFC 8914
	errorLen    = 2
	staleAnswer = 3
)

// readOptions parses the options of an OPT record. Each may occur once.
func (q *Query) readOptions(b []byte) bool {
	for len(b) > 0 {
		if len(b) < optionHead {
			return false
		}
		code, n := binary.BigEndian.Uint16(b), int(binary.BigEndian.Uint16(b[2:]))
		if n > len(b)-optionHead {
			return false
		}
		content := b[optionHead : optionHead+n]
		switch {
		case code == optionCookie && q.CookieLen == 0 && (n == clientLen || n == cookieLen):
			q.CookieLen = copy(q.Cookie[:], content)
		case code == optionSubnet && q.subnetLen == 0 && exactSubnet(content):
			q.subnetLen = copy(q.subnet[:], content)
		default:
			return false
		}
		b = b[optionHead+n:]
	}
	return true
}

// exactSubnet reports whether a client subnet option has the form that RFC 7871, section 6, requires in a query: no scope, and no
// bits beyond the prefix. The family 0 is what dig sends for an empty prefix.
func exactSubnet(b []byte) bool {
	if len(b) < subnetHead {
		return false
	}
	longest := [...]int{0, 32, 128}
	family, bits := int(binary.BigEndian.Uint16(b)), int(b[2])
	if family >= len(longest) || bits > longest[family] || b[3] != 0 || len(b) != subnetHead+(bits+7)/8 {
		return false
	}
	return bits%8 == 0 || b[len(b)-1]<<(bits%8) == 0
}

// Subnet returns the client subnet of the query. It is invalid if the query has none.
func (q *Query) Subnet() netip.Prefix {
	if q.subnetLen == 0 {
		return netip.Prefix{}
	}
	var b [16]byte
	copy(b[:], q.subnet[subnetHead:q.subnetLen])
	addr := netip.AddrFrom4([4]byte(b[:]))
	if q.subnet[1] == 2 {
		addr = netip.AddrFrom16(b)
	}
	return netip.PrefixFrom(addr, int(q.subnet[2]))
}

// SubnetOption returns the content of the client subnet option. It is empty if the query has none.
func (q *Query) SubnetOption() []byte { return q.subnet[:q.subnetLen] }

// SubnetBits returns the prefix length of the client subnet, or 0 if the query has none.
func (q *Query) SubnetBits() uint8 {
	if q.subnetLen == 0 {
		return 0
	}
	return q.subnet[2]
}

// OPTLen returns the length of the reply's OPT record.
func (q *Query) OPTLen(r *Reply) int {
	if !q.EDNS {
		return 0
	}
	n := optLen
	if q.subnetLen > 0 {
		n += optionHead + q.subnetLen
	}
	if q.CookieLen > 0 {
		n += optionHead + cookieLen
	}
	if r.Stale {
		n += optionHead + errorLen
	}
	return n
}

// appendOPT adds an OPT record if the query has one, and returns the new length. The caller has checked that it fits.
func (q *Query) appendOPT(msg []byte, at int, r *Reply) int {
	if !q.EDNS {
		return at
	}
	b := append(msg[:at], 0, 0, typeOPT, byte(q.Size>>8), byte(q.Size), 0, 0, 0, 0, 0, byte(q.OPTLen(r)-optLen))
	if q.subnetLen > 0 {
		b = append(b, 0, optionSubnet, 0, byte(q.subnetLen), 0, q.subnet[1], q.subnet[2], r.Scope)
		b = append(b, q.subnet[subnetHead:q.subnetLen]...)
	}
	if q.CookieLen > 0 {
		b = append(b, 0, optionCookie, 0, cookieLen)
		b = append(b, r.Cookie[:]...)
	}
	if r.Stale {
		b = append(b, 0, optionError, 0, errorLen, 0, staleAnswer)
	}
	return len(b)
}
