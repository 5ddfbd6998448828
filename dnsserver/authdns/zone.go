package authdns

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/internal/timeout"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
	"consul.internal/view"
)

// Source provides catalog data. An empty datacenter argument means the local datacenter.
//
// Looking up a nonexistent name returns nil and no error. The errors fault.NotFound (unknown
// datacenter) and fault.Denied are answered as if the name did not exist. Any other error is a
// temporary failure. A Source that has to fetch data must return when ctx is done, falling back
// to its last known data, marked as stale.
type Source interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	// Endpoints returns the proxies and native instances through which the mesh reaches a service.
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	Node(ctx context.Context, datacenter, name string) (*view.Node, view.State, error)
	Address(ctx context.Context, datacenter string, a netip.Addr) (*view.Address, view.State, error)
	State(ctx context.Context, datacenter string) (view.State, error)
	// Below reports whether any node name ends in "."+name. The name must be case-folded.
	Below(ctx context.Context, datacenter, name string) bool
	// Zones returns the users' DNS zones that are known to exist, or nil.
	Zones(ctx context.Context) *dnszone.List
	// Zone returns the zone with an apex, or nil, for a lookup of one name in it. With view.ErrNoRights it may return the last
	// copy, which must not be answered from.
	Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error)
}

// Shuffle shuffles n elements, like rand.Shuffle.
type Shuffle func(n int, swap func(i, j int))

// Zone answers queries for one configuration. It is safe for concurrent use.
type Zone struct {
	forwarded *dnszone.List // Settings.ForwardZones
	opt       Options
	primary   domain
	alt       domain
	ttls      ttls
	nodeTTL   uint32
	ptrTTL    uint32
	src       Source
	shuffle   Shuffle

	networks []network
	agentKey uint64 // see ClientKey
}

// New returns a Zone with data from src.
func New(opt Options, src Source, shuffle Shuffle) *Zone {
	z := &Zone{
		opt:     opt,
		primary: newDomain(opt.Domain),
		ttls:    newTTLs(opt.ServiceTTL),
		nodeTTL: seconds(opt.NodeTTL),
		ptrTTL:  seconds(opt.PTRTTL),
		src:     src,
		shuffle: shuffle,
	}
	z.networks, _ = parseNetworks(opt.ClientLocalities) // the caller has validated them
	z.agentKey = steer.Key(opt.Agent.ID)
	if opt.AltDomain != "" {
		z.alt = newDomain(opt.AltDomain)
	}
	z.forwarded, _ = z.ParseForwardZones() // likewise
	return z
}

// With returns a copy of z that uses the given source and shuffle function.
func (z *Zone) With(src Source, shuffle Shuffle) *Zone {
	other := *z
	other.src, other.shuffle = src, shuffle
	return &other
}

// Shuffle orders records as the zone orders its own.
func (z *Zone) Shuffle(n int, swap func(i, j int)) { z.shuffle(n, swap) }

// WithDatacenters returns a copy of z that has the given functions as Options.Datacenters and Options.Joining. A zone
// without Options.Datacenters stays as it is.
func (z *Zone) WithDatacenters(list func() []string, joining func() bool) *Zone {
	other := *z
	if z.opt.Datacenters != nil {
		other.opt.Datacenters, other.opt.Joining = list, joining
	}
	return &other
}

// Reply is the answer to one query.
type Reply struct {
	Rcode         int
	Authoritative bool
	Answer        []dns.RR
	Ns            []dns.RR
	Extra         []dns.RR     // without an OPT record
	Stale         bool         // the data may be outdated
	Scoped        bool         // the answer depends on the client
	Limited       bool         // dns-answer-limit metadata caps the number of answers
	Err           error        // reason for SERVFAIL
	Choice        steer.Choice // how a service's name was steered

	NeedsAll   bool      // a part of the records would give wrong shares, so a truncated reply has the TC flag
	Sticky     bool      // the answer was drawn by the client's key
	ByLocality bool      // the answer depends on the client's locality; see Zone.Locate
	Until      time.Time // when the answer changes although the catalog does not; zero for never
	Draw       *Draw     // set if the addresses were drawn
	Source     string    // steer.Choice.Source of the level that answers, or of the largest; empty unless the name is steered

	Outside bool // other servers answer the name
	Via     Via  // those servers, also for a referral
	// Shared says that this agent may have the name too, so that NXDOMAIN from other servers is not the last word; see AnswerAlone.
	Shared bool
	Own    *Own // set if a user's DNS zone has answered
	// Ownless says that a user's DNS zone lacks the name, so that any change of that zone may change the answer.
	Ownless bool

	Origins *Origins // set for Options.Unbounded
}

// Origins says which instances the records of a reply come from. The fast path needs that to give them in another order.
type Origins struct {
	Nodes     map[*dns.SRV]string // the owner of the TXT records that an SRV record brings along
	Addresses []netip.Addr        // the address of each instance in order; zero if it has none of the type
}

// Answer builds the reply to a class IN query for a parsed name.
func (z *Zone) Answer(ctx context.Context, name Name, qtype uint16) Reply {
	return z.AnswerTo(ctx, name, qtype, netip.Addr{})
}

// AnswerTo is like Answer but also takes the client's address, which prepared queries may use.
func (z *Zone) AnswerTo(ctx context.Context, name Name, qtype uint16, client netip.Addr) Reply {
	if qtype == dns.TypeAXFR && (name.Kind != Outside || z.Owns(ctx, name)) {
		return Reply{Rcode: dns.RcodeNotImplemented, Authoritative: true}
	}
	return z.run(ctx, &query{name: name, qtype: qtype, client: client})
}

// run answers a query that has its question.
func (z *Zone) run(ctx context.Context, q *query) Reply {
	q.z, q.ctx, q.remoteCtx, q.chain = z, ctx, ctx, maxChain
	local := q.name.Kind != Query && !z.Remote(q.name) && (z.opt.Far == nil || !z.opt.Far())
	if limit := z.opt.LocalTimeout; limit > 0 && local && ctx.Err() == nil {
		near := timeout.After(ctx, limit)
		defer near.Cancel()
		q.ctx = near
	}
	if z.opt.Unbounded {
		q.origins = &Origins{Nodes: map[*dns.SRV]string{}}
	}
	r := q.resolve()
	if r.Shared = q.shared && q.own == nil; r.Outside {
		return r
	}
	r.Scoped, r.Origins, r.Own, r.Ownless = q.scoped, q.origins, q.own, q.ownless
	r.Authoritative = q.own == nil || !q.own.Referral // set on failures too, since the name is in this server's zone
	r.Stale, r.Limited, r.Choice = q.stale, q.limit > 0, q.choice
	r.NeedsAll = q.whole || r.Stored()
	r.Sticky, r.ByLocality, r.Until, r.Draw, r.Source = q.sticky, q.byLocality, q.choice.Until, q.draw, q.source
	return r
}

// Stored reports whether the answer is made of the records in a user's DNS zone. It is truncated only if it does not fit.
func (r *Reply) Stored() bool { return r.Own != nil && r.Own.Alias == nil && !r.Own.Mixed }

// Remote reports whether a name is in a remote datacenter.
func (z *Zone) Remote(n Name) bool {
	return n.Datacenter != "" && !catalog.EqualFold(n.Datacenter, z.opt.Datacenter)
}

// maxChain limits the length of an in-zone CNAME chain, to guard against loops.
const maxChain = 3

// query holds the state for answering a single DNS question.
type query struct {
	z         *Zone
	ctx       context.Context
	remoteCtx context.Context // for lookups in remote datacenters
	name      Name
	qtype     uint16
	client    netip.Addr // zero if unknown
	chain     int        // how many names may still be followed, including this one
	nested    bool       // the name is the target of a record, so that additional records are not needed
	scoped    bool       // a prepared query was executed
	stale     bool       // the answer has outdated data
	choice    steer.Choice
	limit     int // maximum number of answers from service metadata; 0 means no limit

	whole, sticky, byLocality bool // see Reply
	draw                      *Draw
	source                    string
	origins                   *Origins

	own      *Own
	ownless  bool
	via      *Via     // set if a forwarded zone has the last name, or its DS record is asked of others
	shared   bool     // see Reply.Shared
	alone    bool     // see AnswerAlone
	passed   *found   // set if the zone of the last name has left it to the catalog or the recursors
	followed []string // the names whose CNAME records were followed

	result *Result // of a prepared query
	sorted bool    // the query's Near has ordered the chosen instances
}

func (q *query) answer() Reply {
	switch q.name.Kind {
	case Apex:
		return q.apex()
	case Nameserver:
		return q.nameserver()
	case Service:
		switch {
		case q.name.Instance != "":
			return q.instance()
		case q.name.SRVOnly && q.name.Tag == "" && q.qtype == dns.TypePTR:
			return q.instances()
		}
		r := q.service()
		if q.name.SRVOnly && q.qtype != dns.TypeSRV && r.Rcode == dns.RcodeSuccess {
			return q.nodata()
		}
		return r
	case Node:
		return q.node()
	case Addr:
		return q.addr()
	case Reverse:
		return q.reverse()
	case Empty:
		if q.everywhere() {
			return q.nodata()
		}
		if _, err := q.z.src.State(q.ctx, q.name.Datacenter); err != nil {
			return q.failed(err)
		}
		return q.nodata()
	case Query:
		return q.prepared()
	case Browse:
		return q.browse()
	case Mesh:
		return q.mesh()
	}
	return q.missing()
}

// missing replies that neither the name nor any below it exists.
func (q *query) missing() Reply { return q.negative(dns.RcodeNameError) }

// nodata replies that the name exists but has no records of the queried type (RFC 2308,
// section 2.2).
func (q *query) nodata() Reply { return q.negative(dns.RcodeSuccess) }

func (q *query) negative(rcode int) Reply {
	soa, err := q.soa(q.name.Zone)
	if err != nil {
		return Reply{Rcode: dns.RcodeServerFailure, Err: err}
	}
	return Reply{Rcode: rcode, Ns: []dns.RR{soa}}
}

// failed converts a Source error into an NXDOMAIN or SERVFAIL reply.
func (q *query) failed(err error) Reply {
	if errors.Is(err, fault.NotFound) || errors.Is(err, fault.Denied) {
		return q.negative(dns.RcodeNameError)
	}
	return Reply{Rcode: dns.RcodeServerFailure, Err: err}
}

// note marks the reply as stale if st is stale.
func (q *query) note(st view.State) { q.stale = q.stale || st.Stale }

// datacenterOf returns the datacenter that n refers to, defaulting to the local one.
func (z *Zone) datacenterOf(n Name) string {
	if z.Remote(n) {
		return n.Datacenter
	}
	return z.opt.Datacenter
}
