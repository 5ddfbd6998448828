package authdns

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// This file decides whether a name is answered from a user's DNS zone, by the catalog, or by other servers.

// Own describes an answer from a user's DNS zone.
type Own struct {
	Zone  string        // the apex
	Match dnszone.Match // how the query name matched in the zone
	Alias *Name         // target of the ALIAS record at the query name, if one was used
	// Continue is the final CNAME target, if upstream servers must resolve it.
	Continue string
	// Flatten is the owner name of an ALIAS record whose expansion ends in CNAME records, or "". The caller must resolve those
	// CNAMEs and replace them with address records for this name.
	Flatten string
	Denial  []dns.RR // authority section to use if Flatten is set and no address is found
	// BySerial is set if any change to the zone may change the answer. If it is false, only changes to the names in the answer and
	// to the zone's NS and DNAME records matter.
	BySerial bool
	Mixed    bool // a CNAME led into the catalog, or an ALIAS led to a host name
	Referral bool
}

// zoneMatch is the result of looking up a name in a user's DNS zone.
type zoneMatch struct {
	zone *dnszone.Zone
	name string // canonical, with alt_domain replaced by the agent's domain
	dnszone.Match
}

// emptied returns a copy of f in which the name exists but has no records.
func (f *zoneMatch) emptied() *zoneMatch {
	return &zoneMatch{f.zone, f.name, dnszone.Match{Outcome: dnszone.Exact, Name: f.name}}
}

// Owns reports whether a user's DNS zone is responsible for name, in which case the name must not go to the recursors. It also
// reports true if the zone cannot be read.
func (z *Zone) Owns(ctx context.Context, name Name) bool {
	q := &query{z: z, ctx: ctx, remoteCtx: ctx, name: name}
	f, err := q.find()
	return f != nil || err != nil
}

// find looks up q.name in the users' DNS zones. It returns nil if the catalog or upstream servers should answer instead.
func (q *query) find() (*zoneMatch, error) {
	n := &q.name
	q.passed, q.via, q.shared = nil, nil, false
	inDomain := n.Kind != Outside && !n.Arpa
	if inDomain && n.Kind != Nothing && n.Kind != Empty {
		return nil, nil
	}
	name := catalog.Fold(n.Owner)
	var labels []string
	if inDomain {
		relative := strings.TrimSuffix(name, n.Zone)
		if name, labels = relative+q.z.primary.name, dns.SplitDomainName(relative); dnszone.Reserved(labels) {
			return nil, nil
		}
	}
	zones := q.z.src.Zones(q.ctx)
	if zones.Unknown() && (!inDomain || !q.z.isDatacenter(q.ctx, labels[len(labels)-1])) {
		return nil, &ZoneError{Err: view.ErrNotReady}
	}
	listed, _, ok := q.z.closest(zones, name)
	if !ok && q.z.forPrograms {
		q.preferRecursors()
	}
	if !ok || (inDomain && (len(listed.Name) < len(q.z.primary.name) || q.z.isDatacenter(q.ctx, labels[len(labels)-1]))) {
		return nil, nil
	}
	if q.qtype == dns.TypeDS && name == listed.Name {
		if f, ok := q.findInParent(zones, name); ok {
			return f, nil
		}
	}
	if listed.Forward != nil {
		q.leave(zones, name)
		return nil, nil
	}
	listed.FallThrough = listed.FallThrough && !inDomain
	f, err := q.findIn(listed, name)
	if f == nil {
		if err == nil && !inDomain {
			q.leave(zones, name)
		}
		return nil, err
	}
	if f.Outcome == dnszone.Missing && (zones.HasBelow(name) || q.z.forwarded.HasBelow(name)) {
		f = f.emptied() // a zone exists below the name, so it is an empty non-terminal (RFC 8020)
	}
	exists := f.Outcome != dnszone.Missing
	switch {
	case listed.FallThrough && f.lacks(q.qtype) && !(q.localOnly && exists):
		q.leave(zones, name)
		q.passed, q.shared = f, q.shared || exists
	case listed.Name == q.z.primary.name && !exists:
		q.ownless, q.passed = true, f
	default:
		return f, nil
	}
	return nil, nil
}

// leave routes a name that no user-defined zone answers. The query goes to the closest forwarded zone if there is one, and
// otherwise to the catalog and the recursors.
func (q *query) leave(zones *dnszone.List, name string) {
	if !q.localOnly {
		q.via = q.z.forwardersOf(zones, name)
	}
	q.shared, q.ownless = q.via != nil && q.name.Kind == Reverse, true
	if q.via == nil && q.z.opt.Recursors && q.z.isForwarded(zones, name) { // to the recursors
		q.preferRecursors()
	}
}

func (z *Zone) isDatacenter(ctx context.Context, label string) bool {
	same := func(dc string) bool { return catalog.EqualFold(dc, label) }
	return same(z.opt.Datacenter) || (z.opt.Datacenters != nil && slices.ContainsFunc(z.opt.Datacenters(ctx).All(), same))
}

func (q *query) findIn(listed dnszone.ListEntry, name string) (*zoneMatch, error) {
	z, st, err := q.z.src.Zone(q.ctx, listed.Name, name)
	if errors.Is(err, fault.Denied) || (z == nil && err == nil) { // the zone list is outdated
		return nil, nil
	}
	var f *zoneMatch
	if z != nil {
		f = &zoneMatch{z, name, z.Find(name, catalog.Fold(q.z.opt.Datacenter))}
	}
	switch {
	case err == nil:
		q.note(st)
		return f, nil
	case f != nil && listed.FallThrough && f.lacks(q.qtype): // fall through even if the DNS token may not read the zone
		return nil, nil
	}
	return nil, &ZoneError{listed.Name, err}
}

// lacks reports whether a fall-through zone has no records for the name, so that the query goes to upstream servers. An apex with
// only SOA and NS records counts as empty, except in queries for those two types, which DNS update clients need.
func (f *zoneMatch) lacks(qtype uint16) bool {
	if f.name == f.zone.Name && (qtype == dns.TypeSOA || qtype == dns.TypeNS) {
		return false
	}
	return !slices.ContainsFunc(f.Sets, func(s *dnszone.Set) bool {
		return s.Name != f.zone.Name || (s.Type != dnszone.SOA && s.Type != dnszone.NS)
	})
}

// ZoneError says that a user's zone exists, but could not be read. Its names must not go to the recursors.
type ZoneError struct {
	Zone string
	Err  error
}

func (e *ZoneError) Error() string { return e.Err.Error() }
func (e *ZoneError) Unwrap() error { return e.Err }

// resolve answers q from a user's DNS zone or from the catalog. For any other name, it returns a reply that says which upstream
// servers to ask.
func (q *query) resolve() Reply {
	f, err := q.find()
	switch {
	case err != nil:
		return Reply{Rcode: dns.RcodeServerFailure, Err: err}
	case q.via != nil:
		return Reply{Rcode: dns.RcodeRefused, Outside: true, Via: *q.via}
	case f == nil && q.name.Kind == Outside:
		return Reply{Rcode: dns.RcodeRefused, Outside: true}
	case f == nil && q.name.Kind == Reverse && q.passed != nil:
		return q.addressIn(q.passed)
	case f == nil:
		return q.fromCatalog()
	}
	if q.name.Kind == Reverse && (f.Outcome != dnszone.Exact || len(f.Sets) == 0) {
		if r := q.addressIn(f); r.Rcode == dns.RcodeSuccess || MayExist(r.Err) {
			q.ownless = true
			return r
		}
	}
	if q.name.Arpa && q.name.Kind == Empty && f.Outcome == dnszone.Missing {
		f.Outcome = dnszone.Exact // the catalog may have addresses below this name (RFC 8020)
	}
	return q.fromZone(f)
}

// addressIn answers a reverse lookup from the catalog when the user's reverse zone has no records for the address. A NODATA reply
// carries the user zone's SOA record, because DNS update clients use it to find the zone.
func (q *query) addressIn(f *zoneMatch) Reply {
	r := q.fromCatalog()
	if r.Rcode != dns.RcodeSuccess || len(r.Answer) > 0 {
		return r
	}
	return q.fromZone(f.emptied())
}

func (q *query) fromCatalog() Reply {
	if q.own != nil {
		q.own.Mixed = true
	}
	return q.answer()
}

// MayExist reports whether err is a failed lookup of a name that existed in the last known catalog.
func MayExist(err error) bool {
	missing, ok := errors.AsType[*view.MissingError](err)
	return ok && missing.Listed
}

// Aliasable reports whether an ALIAS record may lead to the name: a service, a prepared query or a node.
func (n *Name) Aliasable() bool {
	return (n.Kind == Service && n.Instance == "") || n.Kind == Query || n.Kind == Node
}

var errLoop = fault.Newf(fault.Invalid, "the CNAME records of the name form a loop, or a chain of more than %d", dnszone.MaxChain)

func errAliasTarget(alias *dnszone.Set) error {
	return fault.Newf(fault.Invalid, "%s leads to %s, which is no service, query or node in this agent's domain: set the record again",
		alias.Key(), dnszone.Display(alias.Target()))
}
