package authdns

import (
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Chaos configures the answers to CHAOS-class queries about the server itself (RFC 4892). If a
// field is empty, the corresponding query is refused.
type Chaos struct {
	Version  string `hcl:"version_bind" doc:"answer to version.bind in class CH; refused if empty"`
	Hostname string `hcl:"hostname_bind" doc:"answer to hostname.bind and id.server in class CH; if empty, refused unless shared_addresses is set"`
}

// Validate returns an error unless both fields are printable ASCII and fit in a TXT string.
func (c *Chaos) Validate() error {
	for _, text := range []string{c.Version, c.Hostname} {
		if len(text) > maxString || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
			return fault.InKey("dns_config.version_bind",
				"dns_config.version_bind and dns_config.hostname_bind must each have at most %d characters, all printable ASCII", maxString)
		}
	}
	return nil
}

// Answer replies to a query whose class is not IN, refusing all but the configured CHAOS names.
func (c *Chaos) Answer(q dns.Question) Reply {
	text := ""
	if q.Qclass == dns.ClassCHAOS {
		switch catalog.Fold(q.Name) {
		case "version.bind.", "version.server.":
			text = c.Version
		case "hostname.bind.", "id.server.":
			text = c.Hostname
		}
	}
	switch {
	case text == "":
		return Reply{Rcode: dns.RcodeRefused}
	case q.Qtype != dns.TypeTXT && q.Qtype != dns.TypeANY:
		return Reply{Authoritative: true}
	}
	txt := &dns.TXT{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeTXT, Class: dns.ClassCHAOS}, Txt: []string{escapeText.Replace(text)}}
	return Reply{Authoritative: true, Answer: []dns.RR{txt}}
}
