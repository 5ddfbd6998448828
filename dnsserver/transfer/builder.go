package transfer

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

const (
	labelService = "service"
	labelNode    = "node"
	labelNS      = "ns"
	// metaSVCB prefixes the service metadata keys that define SVCB and HTTPS records.
	metaSVCB = "svcb-"
	// maxName is the maximum length of a node, service, tag or datacenter name. Every DNS name
	// derived from it must fit in 255 bytes (RFC 1035, section 2.3.4).
	maxName = 100
)

// builder generates zone records from its private copy of the catalog.
type builder struct {
	dir     *view.Directory
	seen    *view.Local // dir, filtered by the DNS token's permissions
	zone    *authdns.Zone
	names   names
	lookups *lookups
	// nodeTTL is the TTL of names that encode an address.
	nodeTTL uint32
}

func newBuilder(opt authdns.Options, visible *rights) *builder {
	m := &builder{dir: view.NewDirectory(), lookups: &lookups{}, nodeTTL: uint32(min(opt.NodeTTL/time.Second, math.MaxInt32))}
	m.dir.SetReady()
	m.names.domain = domainOf(opt)
	dc := catalog.Fold(opt.Datacenter)
	if !authdns.IsKeyword(dc) && plainName(dc) {
		m.names.datacenter = dc
	}
	// Include all instances in a fixed order, because secondaries have their own ways to choose
	// among records.
	opt.ARecordLimit, opt.AllInstances, opt.AltDomain = 0, true, ""
	opt.StrictAliases, opt.NoPolicies = true, true
	opt.Datacenters, opt.Services, opt.Execute = nil, nil, nil
	m.seen = view.NewLocal(opt.Datacenter, m.dir).Filtered()
	m.seen.SetFilter(visible.filter, nil)
	m.zone = authdns.New(opt, trackingSource{m.seen, m.lookups}, func(int, func(i, j int)) {})
	return m
}

// lookups collects the services consulted while building a name's records.
type lookups struct {
	mu    sync.Mutex // a service resolver's targets are looked up concurrently
	names map[string]bool
}

func (l *lookups) add(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.names == nil {
		l.names = map[string]bool{}
	}
	l.names[catalog.Fold(name)] = true
}

// take returns the names and clears the list.
func (l *lookups) take() map[string]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.names
	l.names = nil
	return out
}

// trackingSource records which services are looked up while records are built.
type trackingSource struct {
	*view.Local
	lookups *lookups
}

func (r trackingSource) Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error) {
	r.lookups.add(name)
	svc, st, err := r.Local.Service(ctx, datacenter, name)
	return withLastingDrains(svc), st, err
}

// Zones returns nil, so that the builder's lookups see only the catalog and no user-defined zones.
func (trackingSource) Zones(context.Context) *dnszone.List { return nil }

// withLastingDrains returns svc with drains that apply until the leader deletes them. A drain that expired by the clock would
// change the records without changing the serial. Drains of the whole datacenter are omitted, because the transferred zone has no
// other datacenter to fail over to.
func withLastingDrains(svc *view.Service) *view.Service {
	if svc == nil || svc.Rules == nil || len(svc.Rules.Drains) == 0 {
		return svc
	}
	out, rules, resolver := *svc, *svc.Rules, *svc.Rules.Resolver
	out.Rules, rules.Resolver, resolver.Drains = &rules, &resolver, nil
	for _, d := range svc.Rules.Drains {
		if !d.Whole() {
			lasting := *d
			lasting.Until = time.Now().Add(catalog.MaxDrain)
			resolver.Drains = append(resolver.Drains, &lasting)
		}
	}
	return &out
}

// plainName reports whether a folded name needs no escapes in the zone.
func plainName(name string) bool {
	if _, ok := dns.IsDomainName(name); !ok || len(name) > maxName {
		return false
	}
	if name == "" || name[0] == '.' || name[len(name)-1] == '.' {
		return false
	}
	return !strings.ContainsFunc(name, func(c rune) bool {
		alphanumeric := (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')
		return !alphanumeric && c != '-' && c != '_' && c != '.'
	})
}

// soa returns the SOA record. Its serial is the index of the directory.
func (m *builder) soa() *dns.SOA {
	r := m.ask(m.names.domain, dns.TypeSOA)
	for _, rr := range r.Answer {
		if soa, ok := rr.(*dns.SOA); ok {
			return soa
		}
	}
	return nil
}

func (m *builder) ask(owner string, qtype uint16) authdns.Reply {
	return m.zone.Answer(context.Background(), m.zone.Parse(owner), qtype)
}

// apex returns the NS records of the domain and the addresses of the primary master. A valid
// zone needs at least one NS record.
func (m *builder) apex() *recordSet {
	b := &recordSet{}
	ns := labelNS + "." + m.names.domain
	m.add(b, m.names.domain, dns.TypeNS)
	if len(b.records) == 0 {
		if r, ok := pack(&dns.NS{Hdr: dns.RR_Header{Name: m.names.domain, Rrtype: dns.TypeNS, Class: dns.ClassINET}, Ns: ns}); ok {
			b.records = append(b.records, r)
		}
	}
	m.add(b, ns, dns.TypeA)
	m.add(b, ns, dns.TypeAAAA)
	return b.finish()
}

func (m *builder) node(name string) *recordSet {
	b := &recordSet{}
	n := m.dir.Node(name)
	if n == nil || !plainName(name) {
		return nil
	}
	owner := name + "." + labelNode + "." + m.names.domain
	if p := m.zone.Parse(owner); p.Kind != authdns.Node || p.Label != name || p.Datacenter != "" {
		return nil
	}
	if m.add(b, owner, dns.TypeA) { // an alias has no other records
		return b.finish()
	}
	m.add(b, owner, dns.TypeAAAA)
	if len(n.Node.Meta) > 0 {
		m.add(b, owner, dns.TypeTXT)
	}
	return b.finish()
}

func (m *builder) service(name string) *recordSet {
	svc := m.dir.Service(name)
	if svc == nil || !plainName(name) || strings.Contains(name, ".") {
		return nil
	}
	b := &recordSet{}
	tags := map[string]bool{"": true}
	text, bindings := false, false
	for _, i := range svc.Instances {
		for _, tag := range i.Service.Tags {
			tags[catalog.Fold(tag)] = true
		}
		text = text || len(i.Service.Meta) > 0
		for k := range i.Service.Meta {
			bindings = bindings || strings.HasPrefix(k, metaSVCB)
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(tags)) {
		owner := name + "." + labelService + "." + m.names.domain
		if tag != "" {
			owner = tag + "." + owner
		}
		p := m.zone.Parse(owner)
		parsesBack := p.Kind == authdns.Service && p.Label == name && p.WholeTag() == tag && p.Datacenter == ""
		if !parsesBack || (tag != "" && !plainName(tag)) {
			continue
		}
		if m.add(b, owner, dns.TypeA) {
			continue
		}
		m.add(b, owner, dns.TypeAAAA)
		m.add(b, owner, dns.TypeSRV)
		if text {
			m.add(b, owner, dns.TypeTXT)
		}
		if bindings {
			m.add(b, owner, dns.TypeSVCB)
			m.add(b, owner, dns.TypeHTTPS)
		}
	}
	return b.finish()
}

// add appends the answer for a name and type, and the addresses of its targets. It reports
// whether the name is an alias.
func (m *builder) add(b *recordSet, owner string, qtype uint16) (alias bool) {
	r := m.ask(owner, qtype)
	if r.Rcode != dns.RcodeSuccess {
		return false
	}
	for _, rr := range r.Answer {
		h := rr.Header()
		if catalog.Fold(h.Name) != owner || (h.Rrtype != qtype && h.Rrtype != dns.TypeCNAME) {
			continue
		}
		h.Name = owner
		if packed, ok := pack(rr); ok {
			b.records = append(b.records, packed)
			alias = alias || h.Rrtype == dns.TypeCNAME
		}
	}
	for _, rr := range r.Extra {
		h := rr.Header()
		if (h.Rrtype != dns.TypeA && h.Rrtype != dns.TypeAAAA) || m.zone.Parse(h.Name).Kind != authdns.Addr {
			continue
		}
		h.Name, h.Ttl = catalog.Fold(h.Name), m.nodeTTL
		if packed, ok := pack(rr); ok {
			b.targets = append(b.targets, packed)
		}
	}
	return alias
}

// finish sorts the records. It returns nil if there are none.
func (b *recordSet) finish() *recordSet {
	if len(b.records) == 0 {
		return nil
	}
	b.records, b.targets = sorted(b.records), sorted(b.targets)
	return b
}
