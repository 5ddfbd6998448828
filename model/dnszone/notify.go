package dnszone

import (
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// UnpackNotify unpacks a NOTIFY message (RFC 1996) into m, and returns the name of its zone. It reports false for any other message.
func UnpackNotify(m *dns.Msg, wire []byte) (zone string, ok bool) {
	if len(wire) > dns.MaxMsgSize || m.Unpack(wire) != nil {
		return "", false
	}
	if m.Response || m.Opcode != dns.OpcodeNotify || len(m.Question) != 1 {
		return "", false
	}
	q := m.Question[0]
	signature := slices.IndexFunc(m.Extra, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeTSIG })
	return catalog.Fold(q.Name), q.Qtype == dns.TypeSOA && q.Qclass == dns.ClassINET && (signature < 0 || signature == len(m.Extra)-1)
}
