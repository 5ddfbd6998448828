package authdns

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/steer"
	"consul.internal/view"
)

// PreparedQuery identifies a prepared query to execute.
type PreparedQuery struct {
	Datacenter string     // case-folded datacenter that defines the query; empty means local
	Name       string     // case-folded query name or ID
	Client     netip.Addr // client address; zero if unknown
	NoFailover bool       // ask for the local result only; never set by Zone
}

// Result holds the instances selected by a prepared query.
type Result struct {
	Service    string // service that the instances belong to
	Datacenter string // datacenter in which the instances were found
	TTL        time.Duration
	HasTTL     bool                // whether TTL is set; if not, the service's TTL applies
	Instances  []*catalog.Instance // in answer order
	Stale      bool
	Parent     bool              `cbor:"-"` // another query has a name below this one, so the name exists even without instances
	Reasons    []steer.Reason    `cbor:"-"` // why each target was used or skipped; set if the query failed over
	Executed   lookups.Execution `cbor:",omitempty"`
	// Candidates are set if a traffic policy or a drain applies. Each answer is then chosen from them instead of Instances.
	Candidates *steer.Candidates `cbor:",omitempty"`
}

// Execute runs a prepared query. It returns the same errors as a Source, and fault.NotFound if
// the query does not exist.
type Execute func(context.Context, PreparedQuery) (Result, error)

// prepared answers queries for the name of a prepared query. The definition of the prepared
// query selects the instances; OnlyPassing does not apply.
func (q *query) prepared() Reply {
	q.scoped = true
	if q.z.opt.Execute == nil {
		return q.missing()
	}
	datacenter := cmp.Or(q.name.Datacenter, q.z.home)
	res, err := q.z.opt.Execute(q.ctx, PreparedQuery{Datacenter: datacenter, Name: q.name.Label, Client: q.client})
	if errors.Is(err, fault.NotFound) || errors.Is(err, fault.Denied) || err == nil {
		q.note(view.State{Stale: res.Stale})
		if st, err := q.z.src.State(q.ctx, q.name.Datacenter); err == nil {
			q.note(st) // if the view is stale, so is the result
		}
	}
	switch {
	case errors.Is(err, fault.NotFound) && (q.name.Label == labelTCP || q.name.Label == labelUDP):
		return q.nodata() // the name is a parent of _name._tcp
	case errors.Is(err, fault.NotFound), errors.Is(err, fault.Denied):
		return q.missing()
	case err != nil:
		return q.failed(err)
	}
	if res.Service != "" { // otherwise the name is only the parent of a query
		q.setHits(res.Executed.Hits(q.asked(), lookups.NameOf(lookups.Service, res.Datacenter, res.Service)))
	}
	q.result = &res
	if len(res.Instances) == 0 {
		return q.noResult(&res)
	}
	if res.Candidates == nil {
		return q.answerFrom(steer.Target{Datacenter: res.Datacenter, Instances: res.Instances})
	}
	c, sorted := res.Candidates.Choose(q.z.ClientAt(q.client), time.Now())
	if len(c.Used) == 0 {
		return q.noResult(&res)
	}
	q.sorted, q.source = sorted, largestSource(&c)
	if _, addresses := familyOf(q.qtype); c.Policy.Traffic != nil && (addresses || !sorted) {
		return q.steered(&c)
	}
	if insts := c.Used[0].Instances; !sorted {
		q.z.shuffle(len(insts), func(a, b int) { insts[a], insts[b] = insts[b], insts[a] })
	}
	return q.answerFrom(c.Used[0])
}

// noResult answers for a prepared query without instances. The answer is NODATA if other names exist below it (RFC 8020).
func (q *query) noResult(res *Result) Reply {
	if res.Parent {
		return q.nodata()
	}
	return q.missing()
}

// ttl returns the TTL for an answer built from insts. A prepared query's TTL takes precedence over the service's.
func (q *query) ttl(insts []*catalog.Instance) uint32 {
	switch {
	case q.result == nil:
		return ttlOf(insts, q.z.ttls.of(q.name.Label))
	case q.result.HasTTL:
		return seconds(q.result.TTL)
	}
	return ttlOf(insts, q.z.ttls.of(catalog.Fold(q.result.Service)))
}

// byDistance reports whether the instances are sorted nearest first, either by Options.Near or by a prepared query.
func (q *query) byDistance() bool {
	return q.sorted || (q.result == nil && q.z.opt.Near != nil && q.z.home == "")
}

// endpoints builds the reply for insts, preserving their order.
func (q *query) endpoints(insts []*catalog.Instance, ttl uint32) Reply {
	if !q.z.opt.AllInstances {
		q.limit = limitOf(insts)
	}
	q.name = q.name.among(insts)
	if q.name.Port != 0 && !isSVCB(q.qtype) {
		return q.nodata()
	}
	if q.qtype == dns.TypeSRV {
		return q.srv(insts, ttl)
	}
	if fam, ok := familyOf(q.qtype); ok {
		if rrs := q.addresses(insts, fam, ttl); len(rrs) > 0 {
			return Reply{Answer: rrs}
		}
	}
	// A CNAME record answers queries of all types (RFC 1034, section 3.6.2).
	if host := q.aliasOf(insts, anyFamily); host != "" {
		return q.cnameTo(host, ttl)
	}
	// If no instance has an IPv4 address, answer an A query with a CNAME to an instance's host name. The TTL is 0, because a cached
	// CNAME would hide the name's other records.
	if q.qtype == dns.TypeA && !q.z.opt.StrictAliases {
		if host := q.aliasOf(insts, ipv4); host != "" {
			return q.cnameTo(host, 0)
		}
	}
	if isSVCB(q.qtype) {
		return q.svcbRecords(insts, ttl)
	}
	if q.qtype == dns.TypeTXT {
		if rrs := serviceText(q.name.Owner, insts, ttl); len(rrs) > 0 {
			return Reply{Answer: rrs}
		}
	}
	return q.nodata()
}

// parseQuery parses the labels around the "query" keyword. The labels before it are a query
// name, possibly dotted, or _name._protocol with any protocol. Only a datacenter name may follow
// the keyword; the form <dc>.dc is invalid here.
func (n *Name) parseQuery(what, where []string) {
	if len(where) > 1 {
		return
	}
	n.Kind, n.Label = Query, strings.Join(what, ".")
	if len(what) > 1 && rfc2782([]string{what[0], what[len(what)-1]}) {
		n.Label = strings.Join(what[:len(what)-1], ".")[1:]
	}
	if n.Label == "" {
		n.Kind = Nothing
	}
}
