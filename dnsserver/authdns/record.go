package authdns

import (
	"encoding/hex"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

func header(owner string, rrtype uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: owner, Rrtype: rrtype, Class: dns.ClassINET, Ttl: ttl}
}

func addrRR(owner string, a netip.Addr, ttl uint32) dns.RR {
	if a.Is4() {
		b := a.As4()
		return &dns.A{Hdr: header(owner, dns.TypeA, ttl), A: net.IP(b[:])}
	}
	b := a.As16()
	return &dns.AAAA{Hdr: header(owner, dns.TypeAAAA, ttl), AAAA: net.IP(b[:])}
}

// maxString is the maximum length of a string in a TXT record (RFC 1035, section 3.3).
const maxString = 255

// textRRs returns a TXT record for each entry of the metadata, sorted by key.
func textRRs(owner string, meta map[string]string, ttl uint32) []dns.RR {
	if len(meta) == 0 {
		return nil
	}
	out := make([]dns.RR, 0, len(meta))
	for _, k := range slices.Sorted(maps.Keys(meta)) {
		out = append(out, &dns.TXT{Hdr: header(owner, dns.TypeTXT, ttl), Txt: textOf(k, meta[k])})
	}
	return out
}

// rawPrefix is the prefix of keys whose values are returned without the key.
const rawPrefix = "rfc1035-"

// textOf returns an entry as key=value (RFC 1464), split into strings in presentation format.
func textOf(k, v string) []string {
	text := v
	if len(k) < len(rawPrefix) || !catalog.EqualFold(k[:len(rawPrefix)], rawPrefix) {
		text = quoteKey.Replace(k) + "=" + quoteValue.Replace(v)
	}
	var out []string
	for len(text) > maxString {
		out = append(out, escapeText.Replace(text[:maxString]))
		text = text[maxString:]
	}
	return append(out, escapeText.Replace(text))
}

var (
	quoteKey   = strings.NewReplacer("`", "``", "=", "`=")
	quoteValue = strings.NewReplacer("`", "``")
	escapeText = strings.NewReplacer(`\`, `\\`)
)

// nodeName returns the DNS name of a node, or "" if it would be invalid.
func nodeName(node, datacenter, domain string) string {
	return validName(escape(node) + "." + labelNode + "." + datacenter + "." + domain)
}

// addrName returns the DNS name that encodes an address.
func addrName(a netip.Addr, datacenter, domain string) string {
	return hex.EncodeToString(a.AsSlice()) + "." + labelAddr + "." + datacenter + "." + domain
}
