package authdns

import (
	"encoding/base64"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// Service metadata keys that define SVCB and HTTPS records (RFC 9460). An instance gets such a
// record only if it sets at least one of these keys.
const (
	metaALPN     = "svcb-alpn"     // protocols separated by commas, such as h2,http/1.1
	metaPriority = "svcb-priority" // 1 to 65535; clients try the lowest first
	metaECH      = "svcb-ech"      // Encrypted Client Hello configuration in base64
)

// https is the scheme of HTTPS records. All other schemes have SVCB records.
const https = "https"

func isSVCB(qtype uint16) bool { return qtype == dns.TypeSVCB || qtype == dns.TypeHTTPS }

// parsePort consumes the optional _port._scheme prefix used in SVCB and HTTPS queries (RFC 9460,
// section 2.3) and returns the remaining labels.
func (n *Name) parsePort(labels []string) []string {
	if len(labels) < 2 || !rfc2782(labels[:2]) {
		return labels
	}
	port, err := strconv.ParseUint(labels[0][1:], 10, 16)
	if err != nil || port == 0 {
		return labels
	}
	n.Port, n.Scheme = uint16(port), labels[1][1:]
	return labels[2:]
}

// WholeTag returns all labels before the service name as a single tag, including any _port._scheme prefix.
func (n Name) WholeTag() string {
	if n.Port == 0 {
		return n.Tag
	}
	return strings.TrimSuffix("_"+strconv.Itoa(int(n.Port))+"._"+n.Scheme+"."+n.Tag, ".")
}

// among resolves the ambiguous parts of n against a service's instances. The prefix _port._scheme becomes part of the tag if an
// instance has that tag. withID then resolves <id>.id.
func (n Name) among(insts []*catalog.Instance) Name {
	if n.Port == 0 {
		return n.withID(insts)
	}
	tag := n.WholeTag()
	if slices.ContainsFunc(insts, func(i *catalog.Instance) bool { return i.HasTag(tag) }) {
		n.Tag, n.ID, n.Port, n.Scheme = tag, "", 0, ""
	}
	return n.withID(insts)
}

// svcbRecords answers with an SVCB or HTTPS record for each instance that has svcb-* metadata,
// plus the targets' addresses.
func (q *query) svcbRecords(insts []*catalog.Instance, ttl uint32) Reply {
	if q.name.Scheme != "" && (q.name.Scheme == https) != (q.qtype == dns.TypeHTTPS) {
		return q.nodata()
	}
	var r Reply
	records := newDedup[string](len(insts))
	targets := newDedup[string](len(insts))
	for _, i := range insts {
		if len(r.Answer) > maxSRV || (q.limit > 0 && len(r.Answer) == q.limit) {
			break // limit reached; one record beyond maxSRV makes Fit report truncation
		}
		e := q.endpoint(i, anyFamily)
		target := q.target(i, e)
		b, ok := q.svcbRecord(i, target, ttl)
		if target == "" || !ok {
			continue
		}
		var rr dns.RR = b
		if q.qtype == dns.TypeHTTPS {
			rr = &dns.HTTPS{SVCB: *b}
		}
		if !records.add(rr.String()) {
			continue
		}
		r.Answer = append(r.Answer, rr)
		if e.addr.IsValid() && targets.add(catalog.Fold(target)) {
			r.Extra = append(r.Extra, addrRR(target, e.addr, ttl))
		}
	}
	if len(r.Answer) == 0 {
		return q.nodata()
	}
	return r
}

// svcbRecord builds an instance's SVCB record. It reports false if the instance has no svcb-*
// metadata.
func (q *query) svcbRecord(i *catalog.Instance, target string, ttl uint32) (*dns.SVCB, bool) {
	meta := i.Service.Meta
	alpn, priority, ech := meta[metaALPN], meta[metaPriority], meta[metaECH]
	if alpn == "" && priority == "" && ech == "" {
		return nil, false
	}
	b := &dns.SVCB{Hdr: header(q.name.Owner, q.qtype, ttl), Priority: 1, Target: target}
	if n, err := strconv.ParseUint(priority, 10, 16); err == nil && n > 0 {
		b.Priority = uint16(n) // 0 would turn the record into an alias
	}
	var protocols []string
	for p := range strings.SplitSeq(alpn, ",") {
		if p = strings.TrimSpace(p); p != "" && len(p) <= maxString {
			protocols = append(protocols, p)
		}
	}
	// Parameters must be in ascending key order.
	if len(protocols) > 0 {
		b.Value = append(b.Value, &dns.SVCBAlpn{Alpn: protocols})
	}
	if port := clamp16(q.port(i)); port != 0 {
		b.Value = append(b.Value, &dns.SVCBPort{Port: port})
	}
	if a := q.endpoint(i, ipv4).addr; a.IsValid() {
		b.Value = append(b.Value, &dns.SVCBIPv4Hint{Hint: []net.IP{ipOf(a)}})
	}
	if list, err := base64.StdEncoding.DecodeString(ech); err == nil && len(list) > 0 {
		b.Value = append(b.Value, &dns.SVCBECHConfig{ECH: list})
	}
	if a := q.endpoint(i, ipv6).addr; a.IsValid() {
		b.Value = append(b.Value, &dns.SVCBIPv6Hint{Hint: []net.IP{ipOf(a)}})
	}
	return b, true
}

func ipOf(a netip.Addr) net.IP { return net.IP(a.AsSlice()) }
