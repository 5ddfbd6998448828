package authdns

import (
	"encoding/hex"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/view"
)

// DNS-SD labels (RFC 6763).
const (
	labelUDP      = "_udp"
	labelDNSSD    = "_dns-sd"
	labelServices = "_services" // lists the service types (section 9)
)

// maxLabel is the maximum length of a label (RFC 1035, section 2.3.4).
const maxLabel = 63

// parseBrowse parses DNS-SD names, such as _services._dns-sd._udp, b._dns-sd._udp and
// <instance>._<service>._tcp. It reports false for other names.
func (n *Name) parseBrowse(labels []string) bool {
	last := len(labels) - 1
	switch {
	case len(labels) >= 3 && labels[2] == labelTCP && len(labels[1]) > 1 && labels[1][0] == '_':
		dc, ok := parseDatacenter(labels[3:])
		if !ok {
			return false
		}
		n.Kind, n.Datacenter, n.SRVOnly = Service, dc, true
		n.Instance, n.Label = labels[0], labels[1][1:]
	case labels[last] != labelUDP || last > 2:
		return false
	case last == 0:
		n.Kind = Empty
	case labels[last-1] != labelDNSSD:
		return false
	case last == 1:
		n.Kind = Empty
	case labels[0] == labelServices, labels[0] == "b", labels[0] == "db", labels[0] == "lb":
		n.Kind, n.Label = Browse, labels[0]
	}
	return true
}

// browse answers DNS-SD queries that enumerate service types or browsing domains. The only
// browsing domain is the zone itself.
func (q *query) browse() Reply {
	if q.qtype != dns.TypePTR && q.qtype != dns.TypeANY {
		return q.nodata()
	}
	ptr := func(target string, ttl uint32) dns.RR {
		return &dns.PTR{Hdr: header(q.name.Owner, dns.TypePTR, ttl), Ptr: target}
	}
	if q.name.Label != labelServices {
		return Reply{Answer: []dns.RR{ptr(q.name.Domain, q.z.nodeTTL)}}
	}
	if q.z.opt.Services == nil {
		return q.nodata()
	}
	q.foundHere(lookups.Service, lookups.Any)
	names, stale, err := q.z.opt.Services(q.ctx)
	if err != nil {
		return q.failed(err)
	}
	q.stale = q.stale || stale
	var r Reply
	seen := newDedup[string](len(names))
	ttl := q.z.ttls.of("") // default for all services
	for _, name := range names {
		label := "_" + name
		if len(r.Answer) > maxAnswers { // allow one extra record so that Fit reports truncation
			break
		}
		if len(label) <= maxLabel && catalog.ValidDNSLabel(name) && seen.add(catalog.Fold(name)) {
			r.Answer = append(r.Answer, ptr(label+"."+labelTCP+"."+q.name.Domain, ttl))
		}
	}
	if len(r.Answer) == 0 {
		return q.nodata()
	}
	return r
}

// instances answers PTR queries for _<service>._tcp with the names of the instances. It adds
// the records that clients need next (RFC 6763, section 12.1).
func (q *query) instances() Reply {
	svc, reply, ok := q.browsedService()
	if !ok {
		return reply
	}
	insts := q.undrained(svc, q.z.healthy(svc))
	if len(insts) == 0 {
		return q.missing()
	}
	q.limit = limitOf(insts)
	ttl := ttlOf(insts, q.z.ttls.of(q.name.Label))
	var r Reply
	seen := newDedup[string](len(insts))
	for _, i := range insts {
		target := validName(instanceLabel(i) + "." + q.name.Owner)
		if target == "" || !seen.add(catalog.Fold(target)) {
			continue
		}
		if len(r.Answer) > maxSRV || (q.limit > 0 && len(r.Answer) == q.limit) {
			break
		}
		r.Answer = append(r.Answer, &dns.PTR{Hdr: header(q.name.Owner, dns.TypePTR, ttl), Ptr: target})
		if len(r.Extra) < MaxExtra {
			sub := *q
			sub.name.Owner = target
			one := sub.srv([]*catalog.Instance{i}, ttl)
			q.stale, q.scoped = sub.stale, sub.scoped
			r.Extra = append(r.Extra, one.Answer...)
			for _, rr := range one.Extra {
				if text := rr.Header().Rrtype == dns.TypeTXT; !text && seen.add(rr.String()) {
					r.Extra = append(r.Extra, rr)
				}
			}
			r.Extra = append(r.Extra, instanceText(target, i, ttl))
		}
	}
	if len(r.Answer) == 0 {
		return q.nodata()
	}
	return r
}

// instance answers queries for the name of one instance.
func (q *query) instance() Reply {
	svc, reply, ok := q.browsedService()
	if !ok {
		return reply
	}
	insts := slices.DeleteFunc(q.z.healthy(svc), func(i *catalog.Instance) bool {
		return !catalog.EqualFold(instanceName(i), q.name.Instance)
	})
	if len(insts) == 0 {
		return q.missing()
	}
	ttl := ttlOf(insts, q.z.ttls.of(q.name.Label))
	text := instanceText(q.name.Owner, insts[0], ttl)
	switch q.qtype {
	case dns.TypeSRV:
		return q.srv(insts[:1], ttl)
	case dns.TypeTXT:
		return Reply{Answer: []dns.RR{text}}
	case dns.TypeANY:
		r := q.srv(insts[:1], ttl)
		if len(r.Answer) == 0 {
			return Reply{Answer: []dns.RR{text}}
		}
		r.Answer = append(r.Answer, text)
		return r
	}
	return q.nodata()
}

// browsedService looks up the service in a DNS-SD name. On failure it returns an error reply
// and false.
func (q *query) browsedService() (*view.Service, Reply, bool) {
	svc, st, err := q.z.src.Service(q.ctx, q.name.Datacenter, q.name.Label)
	if err != nil {
		return nil, q.failed(err), false
	}
	q.note(st)
	q.found(svc != nil)
	return svc, Reply{}, true
}

// instanceName returns the displayed name of an instance, <ID> on <node>. If it is too long,
// its end is replaced by a hash.
func instanceName(i *catalog.Instance) string {
	name := i.Service.ID + " on " + i.Node.Name
	if len(name) <= maxLabel {
		return name
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(catalog.Fold(name))) // never fails
	sum := hex.EncodeToString(h.Sum(nil))
	return name[:maxLabel-len(sum)-1] + "-" + sum
}

// instanceLabel returns the name of an instance in presentation format.
func instanceLabel(i *catalog.Instance) string {
	return strings.ReplaceAll(escape(instanceName(i)), ".", `\.`)
}

// instanceText returns the TXT record of an instance, which is an empty string if it has no
// metadata (RFC 6763, section 6.1). Entries that are too long are left out.
func instanceText(owner string, i *catalog.Instance, ttl uint32) dns.RR {
	txt := &dns.TXT{Hdr: header(owner, dns.TypeTXT, ttl)}
	for _, k := range slices.Sorted(maps.Keys(i.Service.Meta)) {
		if s := k + "=" + i.Service.Meta[k]; len(s) <= maxString && k != "" && !strings.Contains(k, "=") {
			txt.Txt = append(txt.Txt, escapeText.Replace(s))
		}
	}
	if len(txt.Txt) == 0 {
		txt.Txt = []string{""}
	}
	return txt
}
