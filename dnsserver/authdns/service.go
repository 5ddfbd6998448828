package authdns

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
)

// service answers queries for the name of a service, with or without a tag.
func (q *query) service() Reply {
	c, exists := q.choose()
	q.found(exists)
	q.choice, q.stale = c, q.stale || c.Stale
	switch {
	case c.Err != nil:
		q.stale = false
		return q.failed(c.Err)
	case len(c.Used) == 0:
		return q.noInstances()
	}
	if c.Steered() {
		q.source = largestSource(&c)
	}
	switch {
	case c.Policy.All:
		return q.answerFromAll(c.Used)
	case c.Policy.Traffic != nil:
		return q.steered(&c)
	}
	return q.answerFrom(c.Used[0])
}

// largestSource returns the metric label (steer.Choice.Source) of the locality level with the largest traffic share.
func largestSource(c *steer.Choice) string {
	return c.Source(new(slices.MaxFunc(c.Levels, func(a, b steer.Level) int { return cmp.Compare(a.Share, b.Share) })))
}

// noInstances answers for a service name that matches no instances. It returns NODATA instead of
// NXDOMAIN if longer names exist below it, as with a dotted tag (02.db, given v1.02.db), an ID (id.db), an SVCB
// scheme (_https.web) or an RFC 2782 protocol (_amqp.service).
func (q *query) noInstances() Reply {
	whole := q.name.WholeTag()
	if whole == "" {
		if protocol(q.name.Label) && strings.HasPrefix(catalog.Fold(q.name.Owner), q.name.Label+".") {
			return q.nodata()
		}
		return q.missing()
	}
	all := *q
	all.name.Tag, all.name.ID, all.name.Port = "", "", 0
	scheme, rest, _ := strings.Cut(q.name.Tag, ".")
	var untagged []*catalog.Instance
	c, _ := all.choose()
	for _, t := range c.Targets {
		untagged = append(untagged, t.Instances...)
		for _, o := range t.Others {
			if o.Health == steer.Healthy {
				untagged = append(untagged, o.Instance)
			}
		}
	}
	for _, i := range untagged {
		id := catalog.Fold(i.Service.ID) + idSuffix
		if strings.HasSuffix(id, "."+whole) {
			return q.nodata()
		}
		belowProtocol := protocol(scheme) && q.name.Port == 0
		if belowProtocol && (rest == "" || rest == id || i.HasTag(rest)) {
			return q.nodata()
		}
		if slices.ContainsFunc(i.Service.Tags, func(t string) bool { return strings.HasSuffix(catalog.Fold(t), "."+whole) }) {
			return q.nodata()
		}
	}
	return q.missing()
}

// serviceText returns the metadata of all instances as TXT records, without duplicates.
func serviceText(owner string, insts []*catalog.Instance, ttl uint32) []dns.RR {
	type attribute struct{ key, value string }
	seen := newDedup[attribute](len(insts))
	var out []dns.RR
	for _, i := range insts {
		for _, k := range slices.Sorted(maps.Keys(i.Service.Meta)) {
			if v := i.Service.Meta[k]; len(out) <= maxAnswers && seen.add(attribute{k, v}) {
				out = append(out, &dns.TXT{Hdr: header(owner, dns.TypeTXT, ttl), Txt: textOf(k, v)})
			}
		}
	}
	return out
}

// healthy returns svc's healthy instances in random order.
func (z *Zone) healthy(svc *view.Service) []*catalog.Instance {
	if svc == nil {
		return nil
	}
	out := slices.DeleteFunc(slices.Clone(svc.Instances), func(i *catalog.Instance) bool {
		return steer.HealthOf(i, z.opt.OnlyPassing) != steer.Healthy
	})
	z.shuffle(len(out), func(a, b int) { out[a], out[b] = out[b], out[a] })
	return out
}

// order shuffles insts, then sorts them nearest first if Options.Near is set.
func (q *query) order(insts []*catalog.Instance) {
	q.z.shuffle(len(insts), func(a, b int) { insts[a], insts[b] = insts[b], insts[a] })
	q.nearestFirst(insts)
}

// nearestFirst sorts insts by distance if Options.Near is set. It does nothing for remote
// datacenters, or for a client with a different home datacenter.
func (q *query) nearestFirst(insts []*catalog.Instance) {
	if q.z.opt.Near == nil || len(insts) < 2 || q.z.home != "" || q.z.Remote(q.name) {
		return
	}
	near := q.z.opt.Near()
	if near == nil {
		return
	}
	distance := func(i *catalog.Instance) float64 {
		if d, known := near(catalog.Fold(i.Node.Name)); known {
			return d
		}
		return math.Inf(1)
	}
	slices.SortStableFunc(insts, func(a, b *catalog.Instance) int { return cmp.Compare(distance(a), distance(b)) })
}

func (q *query) endpoint(i *catalog.Instance, fam family) endpoint {
	return instanceEndpoint(i, fam, q.wan(), q.name.Owner)
}

// port returns the port of an instance, or its WAN port if WAN addresses are used. Only the default port has a WAN port.
func (q *query) port(i *catalog.Instance) int {
	if q.name.PortName != "" {
		if named := i.Service.Ports.Named(q.name.PortName); !named.Default {
			return named.Port
		}
	}
	if q.wan() {
		if p := i.Service.TaggedAddresses[catalog.TaggedWAN].Port; p != 0 {
			return p
		}
	}
	return i.Service.Port
}

// addresses returns address records for the instances, without duplicates.
func (q *query) addresses(insts []*catalog.Instance, fam family, ttl uint32) []dns.RR {
	limit := q.z.recordLimit(maxAnswers) + 1 // allow one extra record so that Fit reports truncation
	if q.z.opt.ARecordLimit > 0 {
		limit = min(limit, q.z.opt.ARecordLimit)
	}
	if q.limit > 0 {
		limit = min(limit, q.limit)
	}
	var out []dns.RR
	seen := newDedup[netip.Addr](len(insts))
	for _, i := range insts {
		e := q.endpoint(i, fam)
		if q.origins != nil {
			q.origins.Addresses = append(q.origins.Addresses, e.addr)
		}
		if !e.addr.IsValid() || !seen.add(e.addr) {
			continue
		}
		out = append(out, addrRR(q.name.Owner, e.addr, ttl))
		if len(out) == limit {
			break
		}
	}
	return out
}

// srvEntry is an instance in an SRV reply.
type srvEntry struct {
	instance   *catalog.Instance
	datacenter string
	weight     int
}

// srv builds an SRV reply for instances in the queried datacenter, using their registered weights.
func (q *query) srv(insts []*catalog.Instance, ttl uint32) Reply {
	entries := make([]srvEntry, len(insts))
	for n, i := range insts {
		entries[n] = srvEntry{i, q.name.Datacenter, i.Weight()}
	}
	return q.srvOf(entries, ttl)
}

// srvOf answers with an SRV record for each instance (RFC 2782), the addresses of their targets
// and the metadata of their nodes.
func (q *query) srvOf(insts []srvEntry, ttl uint32) Reply {
	var r Reply
	type place struct {
		target string
		port   uint16
	}
	places := newDedup[place](len(insts))
	targets := newDedup[string](len(insts))
	nodes := newDedup[string](len(insts))
	most, mostExtra := q.z.recordLimit(maxSRV), q.z.recordLimit(MaxExtra)
	for _, entry := range insts {
		i := entry.instance
		q.name.Datacenter = catalog.Fold(entry.datacenter)
		e := q.endpoint(i, anyFamily)
		target := q.target(i, e)
		p := place{target, clamp16(q.port(i))}
		if target == "" || !places.add(p) {
			continue
		}
		if len(r.Answer) > most || (q.limit > 0 && len(r.Answer) == q.limit) {
			break // limit reached; one record beyond the maximum makes Fit report truncation
		}
		srv := &dns.SRV{
			Hdr:      header(q.name.Owner, dns.TypeSRV, ttl),
			Priority: 1, // the same for all instances; the weights differ
			Weight:   clamp16(entry.weight),
			Port:     p.port,
			Target:   target,
		}
		r.Answer = append(r.Answer, srv)
		if owner := catalog.Fold(target); targets.add(owner) {
			if e.addr.IsValid() {
				r.Extra = append(r.Extra, addrRR(target, e.addr, ttl))
			} else if len(r.Extra) < mostExtra && !q.nested {
				// These records are optional, so they do not get the longer remote timeout.
				more := q.resolveTarget(q.ctx, target, dns.TypeANY, maxChain, ttl)
				r.Extra = appendOwners(r.Extra, more.Answer, owner, targets)
			}
		}
		if q.z.opt.NodeMetaTXT && len(i.Node.Meta) > 0 && len(r.Extra) < mostExtra {
			owner := nodeName(i.Node.Name, q.z.datacenterOf(q.name), q.name.Domain)
			if q.origins != nil {
				q.origins.Nodes[srv] = owner
			}
			if owner != "" && nodes.add(owner) {
				r.Extra = append(r.Extra, textRRs(owner, i.Node.Meta, ttl)...)
			}
		}
	}
	if len(r.Answer) == 0 {
		return q.nodata()
	}
	return r
}

// recordLimit returns n, or an effectively infinite limit if Options.Unbounded is set.
func (z *Zone) recordLimit(n int) int {
	if z.opt.Unbounded {
		return math.MaxInt - 1
	}
	return n
}

// MaxExtra is the number of additional records after which no more node metadata is added and no more SRV targets are resolved. It
// is twice the number of addresses in the largest SRV answer.
const MaxExtra = 2 * maxSRV

// appendOwners appends a target's records to extra, skipping owner names that an earlier target
// already contributed. It adds each new owner to the names set.
func appendOwners(extra, more []dns.RR, target string, names *dedup[string]) []dns.RR {
	fresh := map[string]bool{target: true}
	for _, rr := range more {
		owner := catalog.Fold(rr.Header().Name)
		if names.add(owner) {
			fresh[owner] = true
		}
		if fresh[owner] &&
			!(rr.Header().Rrtype == dns.TypeCNAME && slices.ContainsFunc(extra, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) })) {
			extra = append(extra, rr)
		}
	}
	return extra
}

// target returns the SRV target for instance i. If e is a host name, that is the target. If e is the node's IP address and the node
// name is a valid host name, the target is the node's DNS name. Any other IP address is encoded in an .addr name. The result is ""
// if the instance has no address.
func (q *query) target(i *catalog.Instance, e endpoint) string {
	if !e.addr.IsValid() {
		return e.host
	}
	if !e.own {
		if a, ok := parseIP(i.Node.Address); ok && a == e.addr && catalog.Resolvable(i.Node.Name) {
			if name := nodeName(i.Node.Name, q.z.datacenterOf(q.name), q.name.Domain); name != "" {
				return name
			}
		}
	}
	return addrName(e.addr, q.z.datacenterOf(q.name), q.name.Domain)
}

func clamp16(n int) uint16 { return uint16(min(max(n, 0), 1<<16-1)) }

// dedup is a set that finds duplicates. Small sets are slices, which are faster than maps.
type dedup[T comparable] struct {
	list []T
	set  map[T]struct{}
}

// smallSet is the size up to which a linear search is faster than hashing.
const smallSet = 16

func newDedup[T comparable](n int) *dedup[T] {
	if n > smallSet {
		return &dedup[T]{set: make(map[T]struct{}, n)}
	}
	return &dedup[T]{}
}

// add inserts v and reports whether it was not already present.
func (s *dedup[T]) add(v T) bool {
	if s.set == nil {
		if slices.Contains(s.list, v) {
			return false
		}
		s.list = append(s.list, v)
		return true
	}
	if _, ok := s.set[v]; ok {
		return false
	}
	s.set[v] = struct{}{}
	return true
}
