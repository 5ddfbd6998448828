package dnszone

import (
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// UnpackUpdate unpacks an UPDATE message into m, and returns the name of its zone. It runs the checks that need neither the zone
// nor the key. On success, the additional section has exactly one TSIG record, at its end.
//
// UnpackUpdate also accepts an SOA query, and returns the queried name. nsupdate finds the zone with such a query, and needs a
// signed reply.
func UnpackUpdate(m *dns.Msg, wire []byte) (zone string, _ *UpdateError) {
	if err := m.Unpack(wire); err != nil {
		if hasLostRelay(wire) {
			return "", &UpdateError{dns.RcodeFormatError, "an AMTRELAY record is refused: " + lostRelay}
		}
		return "", &UpdateError{dns.RcodeFormatError, "the message is malformed, or too long for UDP: " + err.Error()}
	}
	isSignature := func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeTSIG }
	switch first := slices.IndexFunc(m.Extra, isSignature); {
	case m.Response, m.Opcode != dns.OpcodeUpdate && m.Opcode != dns.OpcodeQuery, len(m.Question) != 1, m.Question[0].Qtype != dns.TypeSOA:
		return "", &UpdateError{dns.RcodeFormatError, "the message is not an update of one zone"}
	case first >= 0 && first != len(m.Extra)-1: // the library verifies the first signature, and returns the last one
		return "", &UpdateError{dns.RcodeFormatError, "the signature is not the last record"}
	case m.Question[0].Qclass != dns.ClassINET:
		return "", &UpdateError{dns.RcodeNotAuth, "only zones of the class IN exist"}
	case first < 0:
		return "", &UpdateError{dns.RcodeRefused, `the update is not signed: give the client a key from "consul dns key create"`}
	}
	return catalog.Fold(m.Question[0].Name), nil
}

// hasLostRelay reports whether an update has an AMTRELAY record that the library cannot unpack; see losesRelay.
func hasLostRelay(wire []byte) bool {
	const header, typeAndClass = 12, 4
	_, at, err := dns.UnpackDomainName(wire, header)
	for at += typeAndClass; err == nil && at < len(wire); {
		var rr dns.RR
		rr, at, err = dns.UnpackRR(wire, at)
		if h, bare := rr.(*dns.RR_Header); bare && h.Rrtype == dns.TypeAMTRELAY && h.Rdlength > 2 && at <= len(wire) {
			return losesRelay(wire[at-int(h.Rdlength)+1])
		}
	}
	return false
}

// UpdateReply returns the unsigned reply to a message that UnpackUpdate has read.
func UpdateReply(m *dns.Msg, rcode int) *dns.Msg {
	r := new(dns.Msg).SetRcode(m, rcode)
	if m.IsEdns0() != nil {
		r.SetEdns0(dns.DefaultMsgSize, false)
	}
	return r
}
