package dnsserver

import (
	"encoding/hex"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

func TestIdentity(t *testing.T) {
	long := strings.Repeat("x", 255)
	for _, c := range []struct{ shared, hostname, from, text, nsid string }{
		{"10.0.0.53", "", "10.1.1.1", "node", "node"},
		{"10.0.0.53", "", "198.51.100.1", "", ""},
		{"10.0.0.53", "ns", "198.51.100.1", "ns", "ns"},
		{"10.0.0.53", long, "10.1.1.1", long, ""},
		{"", "", "10.1.1.1", "", ""},
		{"", "ns", "10.1.1.1", "ns", ""},
	} {
		s := newServer(t, webSource(1), func(cfg *Config) { cfg.SharedAddresses, cfg.Chaos.Hostname = strings.Fields(c.shared), c.hostname })
		s.deps.Agent.Node = "node"
		m := question("id.server.", dns.TypeTXT).SetEdns0(512, false)
		m.Question[0].Qclass, m.IsEdns0().Option = dns.ClassCHAOS, []dns.EDNS0{&dns.EDNS0_NSID{Code: dns.EDNS0NSID}}
		var r dns.Msg
		if err := r.Unpack(s.respond(frame(t, m)[2:], make([]byte, udpBuffer), client{addr: netip.MustParseAddr(c.from)})); err != nil {
			t.Fatal(err)
		}
		var text, nsid string
		for _, rr := range r.Answer {
			text += rr.(*dns.TXT).Txt[0]
		}
		for _, o := range r.IsEdns0().Option {
			nsid += o.(*dns.EDNS0_NSID).Nsid
		}
		if text != c.text || nsid != hex.EncodeToString([]byte(c.nsid)) {
			t.Errorf("%v: got %v", c, &r)
		}
	}
}

func TestCookieSecret(t *testing.T) {
	from := client{addr: netip.MustParseAddr("198.51.100.1")}
	for _, secret := range []string{"", strings.Repeat("a1", 16)} {
		atNewAgent := func(cookie string) string {
			s := newServer(t, webSource(1), func(c *Config) { c.CookieSecret = secret })
			return cookieIn(asked(t, s, from, "web.service.consul.", cookie))
		}
		first := atNewAgent("0102030405060708")
		if accepted := atNewAgent(first) == first; accepted != (secret != "") {
			t.Errorf("secret %q: accepted is %t", secret, accepted)
		}
	}
}
