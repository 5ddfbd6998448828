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
	Match dnszone.Match // for the name that was asked
	Alias *Name         // the target, if an ALIAS has answered for that name
	// Continue is a name that other servers answer, at which the answer's CNAME records end.
	Continue string
	// Flatten is the name of an ALIAS from which the last CNAME records come, or "". The addresses that they lead to belong to it.
	Flatten string
	Denial  []dns.RR // with Flatten, the authority section in case they lead to none
	// BySerial says that any change of the zone may change the answer. Otherwise only a change of a name in the answer does,
	// or one of NS or DNAME records.
	BySerial bool
	Mixed    bool // a CNAME record has led to the catalog, or an ALIAS to a host name
	Referral bool
}

// found is what a user's zone has for a name.
type found struct {
	zone *dnszone.Zone
	name string // canonical; below the agent's domain also if the query has used alt_domain
	dnszone.Match
}

// emptied returns a match for the same name that exists, but has no records.
func (f *found) emptied() *found {
	return &found{f.zone, f.name, dnszone.Match{Outcome: dnszone.Exact, Name: f.name}}
}

// Owns reports whether a user's zone keeps a name outside the agent's domain from the recursors.
func (z *Zone) Owns(ctx context.Context, name Name) bool {
	q := &query{z: z, ctx: ctx, remoteCtx: ctx, name: name}
	f, err := q.find()
	return f != nil || err != nil
}

// find looks for the name in the users' zones. It returns nil if the name is for the catalog or the recursors.
func (q *query) find() (*found, error) {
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
	if zones.Unknown() && (!inDomain || !q.z.isDatacenter(labels[len(labels)-1])) {
		return nil, &ZoneError{Err: view.ErrNotReady}
	}
	listed, _, ok := q.z.closest(zones, name)
	if !ok || inDomain && (len(listed.Name) < len(q.z.primary.name) || q.z.isDatacenter(labels[len(labels)-1])) {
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
		f = f.emptied() // RFC 8020
	}
	exists := f.Outcome != dnszone.Missing
	switch {
	case listed.FallThrough && f.lacks(q.qtype) && !(q.alone && exists):
		q.leave(zones, name)
		q.passed, q.shared = f, q.shared || exists
	case listed.Name == q.z.primary.name && !exists:
		q.ownless, q.passed = true, f
	default:
		return f, nil
	}
	return nil, nil
}

// leave leaves a name to the closest forwarded zone, or else to the catalog and the recursors.
func (q *query) leave(zones *dnszone.List, name string) {
	if !q.alone {
		q.via = q.z.forwardersOf(zones, name)
	}
	q.shared, q.ownless = q.via != nil && q.name.Kind == Reverse, true
}

func (z *Zone) isDatacenter(label string) bool {
	same := func(dc string) bool { return catalog.EqualFold(dc, label) }
	return same(z.opt.Datacenter) || z.opt.Datacenters != nil && slices.ContainsFunc(z.opt.Datacenters(), same)
}

func (q *query) findIn(listed dnszone.Listed, name string) (*found, error) {
	z, st, err := q.z.src.Zone(q.ctx, listed.Name, name)
	if errors.Is(err, fault.Denied) || z == nil && err == nil { // the list is about to change
		return nil, nil
	}
	var f *found
	if z != nil {
		f = &found{z, name, z.Find(name, catalog.Fold(q.z.opt.Datacenter))}
	}
	switch {
	case err == nil:
		q.note(st)
		return f, nil
	case f != nil && listed.FallThrough && f.lacks(q.qtype): // public names do not depend on the token
		return nil, nil
	}
	return nil, &ZoneError{listed.Name, err}
}

// lacks reports whether a zone that falls through leaves a query to other servers. The SOA and NS records do not make the apex
// a private name, but programs that send updates must find them.
func (f *found) lacks(qtype uint16) bool {
	if f.name == f.zone.Name && (qtype == dns.TypeSOA || qtype == dns.TypeNS) {
		return false
	}
	return !slices.ContainsFunc(f.Sets, func(s *dnszone.Set) bool {
		return s.Name != f.zone.Name || s.Type != dnszone.SOA && s.Type != dnszone.NS
	})
}

// ZoneError says that a user's zone exists, but could not be read. Its names must not go to the recursors.
type ZoneError struct {
	Zone string
	Err  error
}

func (e *ZoneError) Error() string { return e.Err.Error() }
func (e *ZoneError) Unwrap() error { return e.Err }

// resolve answers for any name: from a user's zone, from the catalog, or by naming other servers.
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
		f.Outcome = dnszone.Exact // the catalog may have addresses below it (RFC 8020)
	}
	return q.fromZone(f)
}

// addressIn asks the catalog for an address that has no records in its reverse zone. An empty answer is the zone's, because
// programs that send updates find the zone by its SOA record.
func (q *query) addressIn(f *found) Reply {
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

// MayExist reports whether a lookup has failed for a name that the catalog had when it was last heard of.
func MayExist(err error) bool {
	missing, ok := errors.AsType[*view.MissingError](err)
	return ok && missing.Listed
}

// Aliasable reports whether an ALIAS record may lead to the name: a service, a prepared query or a node.
func (n *Name) Aliasable() bool {
	return n.Kind == Service && n.Instance == "" || n.Kind == Query || n.Kind == Node
}

var errLoop = fault.Newf(fault.Invalid, "the CNAME records of the name form a loop, or a chain of more than %d", dnszone.MaxChain)

func errAliasTarget(alias *dnszone.Set) error {
	return fault.Newf(fault.Invalid, "%s leads to %s, which is no service, query or node in this agent's domain: set the record again",
		alias.Key(), dnszone.Display(alias.Target()))
}
