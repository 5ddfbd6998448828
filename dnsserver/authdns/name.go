package authdns

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// Kind classifies a query name by what it refers to.
type Kind uint8

const (
	Outside    Kind = iota // not in a zone of this server
	Nothing                // in the zone, but not a valid name
	Apex                   // the domain itself
	Empty                  // no records, but names exist below it (RFC 8020)
	Nameserver             // ns.<domain>, as in the SOA record
	Service
	Node
	Addr    // an address encoded in the name
	Query   // a prepared query
	Mesh    // connect, virtual and ingress names
	Browse  // DNS-SD names for service types and domains
	Reverse // an address below in-addr.arpa or ip6.arpa
)

// Name is a query name broken into its components by Zone.Parse.
type Name struct {
	Kind       Kind
	Domain     string // the zone's domain as spelled in the query, fully qualified
	Zone       string // Domain, case-folded
	Label      string // service, node or prepared query name; case-folded
	Tag        string // service tag to filter by; case-folded
	ID         string // service ID if Tag has the form <id>.id; Name.among later clears either ID or Tag
	PortName   string // named port; case-folded
	Datacenter string // case-folded; empty means the local datacenter
	Addr       netip.Addr
	Owner      string // owner name for records: the query name, with its prefix case-folded for kind Addr
	SRVOnly    bool   // short form of RFC 2782, which has SRV records only
	Instance   string // DNS-SD name of the instance; folded
	Port       uint16 // port given in an SVCB or HTTPS query name; 0 means any
	Scheme     string // protocol given with Port; case-folded, without the underscore
	Arpa       bool   // under .arpa and outside the configured domains
	Mesh       string // for kind Mesh: "connect", "virtual" or "ingress"
}

// Reserved labels. The rightmost keyword in a name separates the service, node or query name
// from the datacenter.
const (
	labelService = "service"
	labelNode    = "node"
	labelAddr    = "addr"
	labelQuery   = "query"
	labelDC      = "dc"
	labelNS      = "ns"
	labelTCP     = "_tcp"
	labelArpa    = "arpa"
)

func keyword(label string) Kind {
	switch label {
	case labelService:
		return Service
	case labelNode:
		return Node
	case labelAddr:
		return Addr
	case labelQuery:
		return Query
	case labelConnect, labelVirtual, labelIngress:
		return Mesh
	}
	return Nothing
}

// IsKeyword reports whether a folded label is a keyword.
func IsKeyword(label string) bool { return keyword(label) != Nothing }

// Parse parses a fully qualified name in presentation format, as in dns.Msg.
func (z *Zone) Parse(qname string) Name {
	labels := dns.SplitDomainName(qname)
	n := Name{Owner: qname}
	folded := make([]string, len(labels))
	for i, l := range labels {
		folded[i] = catalog.Fold(unescape(l))
	}
	d := z.domainOf(folded)
	if d == nil {
		if len(folded) > 0 && folded[len(folded)-1] == labelArpa {
			n.parseArpa(folded)
			n.Domain = z.primary.name
		}
		return n
	}
	left := len(labels) - len(d.labels)
	n.Kind, n.Zone = Nothing, d.name
	n.Domain = strings.Join(labels[left:], ".") + "."
	z.parseLabels(&n, folded[:left])
	if n.Kind == Addr {
		n.Owner = catalog.Fold(strings.Join(labels[:left], ".")) + "." + n.Domain
	}
	return n
}

// parseArpa parses a name under .arpa. Partial addresses, such as 10.in-addr.arpa, have kind Empty.
func (n *Name) parseArpa(folded []string) {
	n.Kind, n.Zone, n.Arpa = Nothing, labelArpa+".", true
	last := len(folded) - 2
	if last < 0 {
		n.Kind = Empty
		return
	}
	digits := 0
	switch folded[last] {
	case "in-addr":
		digits = 4
	case "ip6":
		digits = 32
	default:
		return
	}
	n.Zone = folded[last] + "." + n.Zone
	missing := digits - last
	if missing < 0 {
		return
	}
	whole := append(slices.Repeat([]string{"0"}, missing), folded...)
	a, ok := reverse(whole)
	switch {
	case ok && missing == 0:
		n.Kind, n.Addr = Reverse, a
	case ok:
		n.Kind = Empty
	}
}

// domainOf returns the longest domain of the zone that the labels end with, or nil.
func (z *Zone) domainOf(folded []string) *domain {
	var best *domain
	for _, d := range []*domain{&z.primary, &z.alt} {
		if len(d.labels) == 0 || len(d.labels) > len(folded) {
			continue
		}
		if slices.Equal(folded[len(folded)-len(d.labels):], d.labels) && (best == nil || len(d.labels) > len(best.labels)) {
			best = d
		}
	}
	return best
}

// parseLabels parses the labels before the domain.
func (z *Zone) parseLabels(n *Name, labels []string) {
	at := len(labels) - 1
	for at >= 0 && (keyword(labels[at]) == Nothing || z.namesPort(labels, at)) {
		at--
	}
	if at < 0 {
		z.parseNoKeyword(n, labels)
		return
	}
	kind, what, where := keyword(labels[at]), labels[:at], labels[at+1:]
	if kind == Addr && len(what) > 0 {
		// The labels after .addr are ignored, as in Consul: the address does not depend on the
		// datacenter.
		if a, ok := parseHex(what); ok {
			n.Kind, n.Addr = Addr, a
		}
		return
	}
	if kind == Mesh && len(what) > 0 {
		n.parseMesh(labels[at], what, where)
		return
	}
	if kind == Service {
		n.PortName, where = cutPort(where)
	}
	dc, ok := parseDatacenter(where)
	if !ok {
		if kind == Addr || (labels[at] == labelConnect && len(where) == 2 && where[1] == labelPeer) {
			n.Kind = Empty // an empty non-terminal: valid names exist below this name
		}
		return
	}
	n.Datacenter = dc
	switch {
	case len(what) == 0:
		n.Kind = Empty
	case kind == Query:
		n.parseQuery(what, where)
	case kind == Service:
		n.Kind = Service
		n.setService(what)
	default:
		n.Kind, n.Label = kind, strings.Join(what, ".")
	}
}

// parseNoKeyword parses a name without a keyword: the apex, ns, DNS-SD names, the short form of
// RFC 2782, and parts of longer names.
func (z *Zone) parseNoKeyword(n *Name, labels []string) {
	switch {
	case len(labels) == 0:
		n.Kind = Apex
	case len(labels) == 1 && labels[0] == labelNS:
		n.Kind = Nameserver
	case n.parseBrowse(labels):
	case len(labels) >= 2 && rfc2782(labels[:2]):
		if dc, ok := parseDatacenter(labels[2:]); ok {
			n.Kind, n.Datacenter, n.SRVOnly = Service, dc, true
			n.setService(labels[:2])
		}
	case len(labels) == 1 && labels[0] == labelDC:
		n.Kind = Empty
	case protocol(labels[0]):
		if dc, ok := parseDatacenter(labels[1:]); ok {
			n.Kind, n.Datacenter = Empty, dc
		}
	case n.parsePortParent(labels):
	default:
		if dc, ok := parseDatacenter(labels); ok {
			n.Kind, n.Datacenter = Empty, dc
		}
	}
}

func (n *Name) setService(what []string) {
	last := what[len(what)-1]
	switch {
	case len(what) == 2 && rfc2782(what):
		n.Label, n.Tag = what[0][1:], what[1][1:]
		if n.Tag == "tcp" {
			n.Tag = "" // _tcp matches every service, so it is not a tag
		}
		if n.Label == "" {
			n.Kind = Nothing
		}
	case len(what) == 1 && last == labelTCP:
		n.Kind = Empty
	default:
		n.Label, n.Tag = last, strings.Join(n.parsePort(what[:len(what)-1]), ".")
		if id, ok := strings.CutSuffix(n.Tag, idSuffix); ok {
			n.ID = id
		}
	}
}

// protocol reports whether label can be the protocol part of an RFC 2782 name: _tcp or _<tag>.
func protocol(label string) bool { return len(label) > 1 && label[0] == '_' }

// rfc2782 reports whether two labels have the form _service._proto.
func rfc2782(labels []string) bool {
	return strings.HasPrefix(labels[0], "_") && strings.HasPrefix(labels[1], "_")
}

// parseDatacenter parses the labels between a keyword and the domain: none, <dc> or <dc>.dc.
func parseDatacenter(labels []string) (dc string, ok bool) {
	switch {
	case len(labels) == 0:
		return "", true
	case len(labels) == 1, len(labels) == 2 && labels[1] == labelDC:
		return labels[0], true
	}
	return "", false
}

// parseHex parses the address in the label before .addr. IPv4 has 8 hexadecimal digits, IPv6
// has 32.
func parseHex(what []string) (netip.Addr, bool) {
	if len(what) != 1 {
		return netip.Addr{}, false
	}
	raw, err := hex.DecodeString(what[0])
	if err != nil {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(raw) // fails unless raw has 4 or 16 bytes
}

// reverse returns the address encoded in the case-folded labels of a full reverse-lookup name.
func reverse(labels []string) (netip.Addr, bool) {
	if len(labels) < 2 {
		return netip.Addr{}, false
	}
	digits := labels[:len(labels)-2]
	switch labels[len(labels)-2] {
	case "in-addr":
		var b [4]byte
		if len(digits) != len(b) {
			return netip.Addr{}, false
		}
		for i, l := range digits {
			v, err := strconv.ParseUint(l, 10, 8)
			if err != nil || (len(l) > 1 && l[0] == '0') {
				return netip.Addr{}, false
			}
			b[3-i] = byte(v)
		}
		return netip.AddrFrom4(b), true
	case "ip6":
		if len(digits) != 32 {
			return netip.Addr{}, false
		}
		var b [16]byte
		for i, l := range digits {
			v, err := strconv.ParseUint(l, 16, 4)
			if err != nil || len(l) != 1 {
				return netip.Addr{}, false
			}
			b[15-i/2] |= byte(v) << (4 * (i % 2))
		}
		return netip.AddrFrom16(b), true
	}
	return netip.Addr{}, false
}

// unescape decodes a label in presentation format.
func unescape(label string) string {
	if strings.IndexByte(label, '\\') < 0 {
		return label
	}
	b := make([]byte, 0, len(label))
	for i := 0; i < len(label); i++ {
		c := label[i]
		if c != '\\' || i+1 == len(label) {
			b = append(b, c)
			continue
		}
		if i+3 < len(label) {
			if v, err := strconv.ParseUint(label[i+1:i+4], 10, 8); err == nil {
				b = append(b, byte(v))
				i += 3
				continue
			}
		}
		i++
		b = append(b, label[i])
	}
	return string(b)
}

// escape encodes a name in presentation format, leaving dots unescaped.
func escape(name string) string {
	plain := func(c byte) bool {
		letter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		digit := '0' <= c && c <= '9'
		punctuation := c == '-' || c == '_' || c == '.'
		return letter || digit || punctuation
	}
	i := 0
	for i < len(name) && plain(name[i]) {
		i++
	}
	if i == len(name) {
		return name
	}
	var b strings.Builder
	for i := range len(name) {
		if c := name[i]; plain(c) {
			b.WriteByte(c)
		} else {
			b.WriteByte('\\')
			b.WriteByte('0' + c/100)
			b.WriteByte('0' + c/10%10)
			b.WriteByte('0' + c%10)
		}
	}
	return b.String()
}

// validName returns name unchanged, or "" if it is invalid or too long (RFC 1035, section 2.3.4).
func validName(name string) string {
	if _, ok := dns.IsDomainName(name); !ok || strings.HasPrefix(name, ".") || strings.Contains(name, "..") {
		return ""
	}
	return name
}
