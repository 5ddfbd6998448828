package dnsserver

import (
	"encoding/binary"
	"testing"

	"github.com/miekg/dns"
)

// withOption returns a query with one EDNS option of any content.
func withOption(t testing.TB, name string, code uint16, data []byte) []byte {
	t.Helper()
	b, err := question(name, dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	b[11] = 1 // one additional record
	b = append(b, 0, 0, byte(dns.TypeOPT), 0x04, 0xD0, 0, 0, 0, 0, 0, byte(4+len(data)))
	b = binary.BigEndian.AppendUint16(b, code)
	b = binary.BigEndian.AppendUint16(b, uint16(len(data)))
	return append(b, data...)
}

// TestUnreadableOptions checks that unknown or malformed options change nothing (RFC
// 6891, section 6.1.2).
func TestUnreadableOptions(t *testing.T) {
	s := newServer(t, webSource(1), nil)
	for code := range uint16(80) {
		for _, data := range [][]byte{nil, {1}, {9, 9, 9, 9, 9}, make([]byte, 40), {0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF}} {
			for _, name := range []string{"web.service.consul.", "wEb.service.consul.", "nosuch.service.consul.", "example.com."} {
				var r dns.Msg
				if err := r.Unpack(s.respond(withOption(t, name, code, data), make([]byte, udpBuffer), client{addr: local})); err != nil {
					t.Fatal(err)
				}
				want := dns.RcodeSuccess
				switch {
				case code == dns.EDNS0COOKIE && len(data) < 40: // RFC 7873, section 5.2.2
					want = dns.RcodeFormatError
				case name == "nosuch.service.consul.":
					want = dns.RcodeNameError
				case name == "example.com.":
					want = dns.RcodeRefused
				}
				if r.Rcode != want || r.IsEdns0() == nil || r.IsEdns0().UDPSize() != 1232 || (want == dns.RcodeSuccess && len(r.Answer) != 1) {
					t.Errorf("%s, option %d %x: %v", name, code, data, &r)
				}
			}
		}
	}
}

// TestRepliesHaveOPT checks that replies have an OPT record exactly if the query has
// one (RFC 6891, section 7).
func TestRepliesHaveOPT(t *testing.T) {
	src := webSource(1)
	src.nodes = func() { panic("bug") }
	s := newServer(t, src, nil)
	for name, change := range map[string]func(*dns.Msg){
		"a notification": func(m *dns.Msg) { m.Opcode = dns.OpcodeNotify },
		"an update": func(m *dns.Msg) {
			m.Opcode = dns.OpcodeUpdate
			m.Ns = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: "x.", Rrtype: dns.TypeA}}}
		},
		"two questions":        func(m *dns.Msg) { m.Question = append(m.Question, m.Question[0]) },
		"no question":          func(m *dns.Msg) { m.Question = nil },
		"class 0":              func(m *dns.Msg) { m.Question[0].Qclass = 0 },
		"the class of servers": func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS },
		"a transfer":           func(m *dns.Msg) { m.Question[0].Qtype = dns.TypeAXFR },
		"a bug":                func(m *dns.Msg) { m.Question[0].Name = "node-aa.node.consul." },
	} {
		for _, edns := range []bool{false, true} {
			m := question("web.service.consul.", dns.TypeA)
			if edns {
				m.SetEdns0(1232, false)
			}
			change(m)
			if r := ask(t, s, m, false); (r.IsEdns0() != nil) != edns {
				t.Errorf("%s, EDNS %v: %v", name, edns, r)
			}
		}
	}
}
