package recurse

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"reflect"

	"github.com/miekg/dns"
)

// This file decodes an upstream's reply so that its records can be encoded again without a change (RFC 3597, section 3). The DNS
// library refuses some valid records, such as an HTTPS record with an IPv4-mapped hint, and alters others, such as an ISDN record
// without a subaddress. These records are kept as plain bytes.

// Offsets of the counts in the header.
const (
	questionCount = 4
	answerCount   = 6
)

// head decodes only the header and question of a message, whose records may be malformed. It also returns the offset of the records.
// The message is nil if decoding fails.
func head(wire []byte) (_ *dns.Msg, at int) {
	if len(wire) < headerLen {
		return nil, 0
	}
	m := new(dns.Msg)
	if m.Unpack(wire[:headerLen]) != nil {
		return nil, 0
	}
	at = headerLen
	for n := binary.BigEndian.Uint16(wire[questionCount:]); n > 0 && at < len(wire); n-- {
		name, end, err := dns.UnpackDomainName(wire, at)
		at = end + questionFixed
		if err != nil || at > len(wire) {
			return nil, 0
		}
		q := dns.Question{Name: name, Qtype: binary.BigEndian.Uint16(wire[end:]), Qclass: binary.BigEndian.Uint16(wire[end+2:])}
		m.Question = append(m.Question, q)
	}
	return m, at
}

// unpack is like dns.Msg.Unpack, but preserves each record's data exactly.
func unpack(wire []byte) (*dns.Msg, error) {
	m, at := head(wire)
	if m == nil {
		return nil, dns.ErrShortRead
	}
	for i, section := range []*[]dns.RR{&m.Answer, &m.Ns, &m.Extra} {
		// Like the library, accept a message that ends between two records; see lacksAnswers.
		for n := binary.BigEndian.Uint16(wire[answerCount+2*i:]); n > 0 && at < len(wire); n-- {
			rr, end, err := unpackRecord(wire, at)
			if err != nil {
				return nil, err
			}
			*section, at = append(*section, rr), end
		}
	}
	if opt := m.IsEdns0(); opt != nil {
		m.Rcode |= opt.ExtendedRcode()
	}
	return m, nil
}

// unpackRecord decodes the record at wire[at], and returns the offset after it.
func unpackRecord(wire []byte, at int) (rr dns.RR, end int, err error) {
	name, at, err := dns.UnpackDomainName(wire, at)
	if err != nil {
		return nil, 0, err
	}
	if at+recordFixed > len(wire) {
		return nil, 0, dns.ErrShortRead
	}
	field := func(offset int) uint16 { return binary.BigEndian.Uint16(wire[at+offset:]) }
	h := dns.RR_Header{
		Name: name, Rrtype: field(0), Class: field(2), Ttl: binary.BigEndian.Uint32(wire[at+recordTTL:]), Rdlength: field(recordFixed - 2),
	}
	data := at + recordFixed
	if end = data + int(h.Rdlength); end > len(wire) {
		return nil, 0, dns.ErrShortRead
	}
	rr, _, err = dns.UnpackRRWithHeader(h, wire[:end], data)
	if mustDecode(h.Rrtype) || (err == nil && (packsTo(rr, wire[data:end]) || isCompressed(rr, wire[data:end]))) {
		return rr, end, err
	}
	return &dns.RFC3597{Hdr: h, Rdata: hex.EncodeToString(wire[data:end])}, end, nil
}

// mustDecode reports whether the agent reads the data of a record type, or must expand the compressed names in it. The library keeps
// all valid data of these types.
func mustDecode(rrtype uint16) bool {
	switch rrtype {
	case dns.TypeA, dns.TypeAAAA, dns.TypeOPT, dns.TypeSRV, dns.TypeDNAME, dns.TypeNS, dns.TypeMD, dns.TypeMF, dns.TypeCNAME,
		dns.TypeSOA, dns.TypeMB, dns.TypeMG, dns.TypeMR, dns.TypePTR, dns.TypeMINFO, dns.TypeMX:
		return true
	}
	return false
}

// packsTo reports whether the library encodes the data of rr as the given bytes.
func packsTo(rr dns.RR, data []byte) bool {
	buf := make([]byte, dns.Len(rr)+1)
	end, err := dns.PackRR(rr, buf, 0, nil, false)
	length := int(rr.Header().Rdlength) // set by PackRR
	return err == nil && bytes.Equal(buf[end-length:end], data)
}

// isCompressed reports whether the data of rr refers to other parts of its message. Some servers compress names although the type
// forbids it, and these bytes would denote a different name in any other message.
func isCompressed(rr dns.RR, data []byte) bool {
	rr.Header().Rdlength = uint16(len(data))
	alone, _, err := dns.UnpackRRWithHeader(*rr.Header(), data, 0)
	return err != nil || !reflect.DeepEqual(alone, rr)
}
