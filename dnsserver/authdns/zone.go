package authdns

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/model/dnszone"
	"consul.internal/model/lookups"
	"consul.internal/model/roster"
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
	// Zone returns the DNS zone with the given apex, or nil. name is the name that the caller will look up in the zone. Along with
	// view.ErrNoRights, Zone may return the last known copy; the caller must not serve records from that copy.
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

	// Zone.For sets home and wan. If home is set, opt.Datacenter and src refer to the client's datacenter instead of the agent's.
	home            string
	wan             bool
	agentDatacenter string
	agentSource     Source

	forPrograms bool // see ForPrograms

	networks *clientnet.Table
	agentKey uint64 // ClientKey's result for loopback and unknown clients
}

func New(opt Options, src Source, shuffle Shuffle) *Zone {
	z := &Zone{
		opt:     opt,
		primary: newDomain(opt.Domain),
		ttls:    newTTLs(opt.ServiceTTL),
		nodeTTL: seconds(opt.NodeTTL),
		ptrTTL:  seconds(opt.PTRTTL),
		shuffle: shuffle,
	}
	z.setSource(src)
	z.agentDatacenter = opt.Datacenter
	z.networks = clientnet.NewTable(opt.Datacenter, clientnet.Listed(opt.ClientLocalities), opt.EntryNetworks)
	z.agentKey = steer.Key(opt.Agent.ID)
	if opt.AltDomain != "" {
		z.alt = newDomain(opt.AltDomain)
	}
	z.forwarded, _ = z.ParseForwardZones() // the caller has validated opt
	return z
}

// With returns a copy of z that uses the given source and shuffle function.
func (z *Zone) With(src Source, shuffle Shuffle) *Zone {
	other := *z
	other.shuffle = shuffle
	other.setSource(src)
	return &other
}

// Shuffle shuffles n elements with the function that z uses for its own records.
func (z *Zone) Shuffle(n int, swap func(i, j int)) { z.shuffle(n, swap) }

// WithDatacenters returns a copy of z with Options.Datacenters replaced. If z has none, the copy is unchanged.
func (z *Zone) WithDatacenters(list roster.Source) *Zone {
	other := *z
	if z.opt.Datacenters != nil {
		other.opt.Datacenters = list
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
	Choice        steer.Choice // how the service's traffic was divided among targets

	NeedsAll   bool      // always set TC on truncation; a partial answer would, for example, skew traffic shares
	Sticky     bool      // the weighted pick was seeded by Zone.ClientKey
	ByLocality bool      // the answer depends on the client's locality; see Zone.Networks
	Until      time.Time // when the answer expires even without a catalog change; zero means never
	Draw       *Draw     // set if the addresses came from a weighted pick
	// Source labels the locality level that answered, or else the level with the largest traffic share (see steer.Choice.Source).
	// It is empty unless a traffic policy or a drain applies.
	Source string

	Outside bool // upstream servers answer the name
	Via     Via  // the upstream servers to ask, if Outside is set or the reply is a referral
	// Shared is set if this agent may have the name too. If the upstream servers return NXDOMAIN, the caller should try
	// AnswerLocalOnly.
	Shared bool
	Own    *Own // set if a user's DNS zone has answered
	// Ownless is set if the name is under a user's DNS zone that has no records for it. Any change to that zone may then change the
	// answer.
	Ownless bool

	// Executed is the result of the prepared query that the name asks for, if any.
	Executed *Result

	// Hits says which names the query has used. Only prepared queries and failures have a second one.
	Hits [2]lookups.Hit

	Origins *Origins // set only if Options.Unbounded is true
}

// Origins relates the records of a reply to the instances that they come from. The fast path needs it to reorder the records.
type Origins struct {
	Nodes     map[*dns.SRV]string // for each SRV record, the owner name of its node's TXT records
	Addresses []netip.Addr        // each instance's address, in order; zero if it has none of the queried type
}

// Answer builds the reply to a class IN query for a parsed name.
func (z *Zone) Answer(ctx context.Context, name Name, qtype uint16) Reply {
	return z.AnswerTo(ctx, name, qtype, netip.Addr{})
}

// HasRegistered reports whether the name has a record, or leads to any instance or node, healthy or not.
func (r *Reply) HasRegistered() bool {
	switch {
	case r.Own != nil:
		return len(r.Own.Match.Sets) > 0
	case len(r.Choice.Targets) > 0:
		return r.Choice.HasRegistered()
	}
	return r.Hits[0].Presence == lookups.Found
}

// AnswerTo is like Answer but also takes the client's address, which prepared queries may use.
func (z *Zone) AnswerTo(ctx context.Context, name Name, qtype uint16, client netip.Addr) Reply {
	if qtype == dns.TypeAXFR && (name.Kind != Outside || z.Owns(ctx, name)) {
		return Reply{Rcode: dns.RcodeNotImplemented, Authoritative: true}
	}
	return z.run(ctx, &query{name: name, qtype: qtype, client: client})
}

// run answers q. The caller must have set q.name and q.qtype.
func (z *Zone) run(ctx context.Context, q *query) Reply {
	q.z, q.ctx, q.remoteCtx, q.chain = z, ctx, ctx, maxChain
	local := q.name.Kind != Query && !z.beyondAgent(q.name) && (z.opt.Far == nil || !z.opt.Far())
	if limit := z.opt.LocalTimeout; limit > 0 && local && ctx.Err() == nil {
		near := deadline.After(ctx, limit)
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
	r.NeedsAll, r.Hits = q.whole || r.Stored(), q.hitsOf(&r)
	r.Executed = q.result
	r.Sticky, r.ByLocality, r.Until, r.Draw, r.Source = q.sticky, q.byLocality, q.choice.Until, q.draw, q.source
	return r
}

// Stored reports whether the answer consists of records stored in a user's DNS zone. Only the message size limits such an answer;
// record count limits do not apply.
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
	chain     int        // how many more names the CNAME chain may contain, including this one
	nested    bool       // the name is another record's target, so it needs no additional records
	scoped    bool       // becomes Reply.Scoped; set by prepared queries, for example
	stale     bool       // the answer has outdated data
	choice    steer.Choice
	limit     int // maximum number of answers from service metadata; 0 means no limit

	whole, sticky, byLocality bool // become Reply.NeedsAll, Reply.Sticky and Reply.ByLocality
	draw                      *Draw
	source                    string
	origins                   *Origins
	hits                      [2]lookups.Hit

	own       *Own
	ownless   bool
	via       *Via       // upstream servers for the current name: its forwarded zone's, or its parent's for a DS query
	shared    bool       // both this agent and upstream servers may have the name
	localOnly bool       // answer from local data only
	passed    *zoneMatch // set if the current name fell through a user's zone to the catalog or the recursors
	followed  []string   // names whose CNAME records were already chased, to detect loops

	result *Result // result of the prepared query, if any
	sorted bool    // the prepared query's Near option has sorted the chosen instances
}

func (q *query) answer() Reply {
	q.z = q.z.Answering(q.name)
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

// missing returns NXDOMAIN: neither the name nor any name below it exists.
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
