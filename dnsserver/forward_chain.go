package dnsserver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/fault"
	"consul.internal/internal/timeout"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// This file follows CNAME records. Resolution starts again at each target (RFC 1034, section 4.3.2), so other servers are believed
// only for the names that they would have been asked for.

const (
	// chainTimeout limits the lookups after the first one. Stub resolvers have given up twice by then.
	chainTimeout = 10 * time.Second
	// maxLookups limits the queries to other servers for one chain, with those for the addresses of these servers.
	maxLookups = 2 * dnszone.MaxChain
)

var (
	errLongChain = fault.Newf(fault.Invalid, "the CNAME records of the name form a loop, or a chain of more than %d", dnszone.MaxChain)
	errLookups   = fault.Newf(fault.Invalid, "the name needs more than %d queries to other servers", maxLookups)
	errTruncated = fault.Newf(fault.Unavailable, "a server has truncated its answer, and cannot be reached over TCP")
)

// resolution holds what the lookups for one query share.
type resolution struct {
	s       *Server
	live    *live
	from    client
	query   recurse.Query // without its question and route
	version routingVersion
	lookups int
	// flattens says that the lookups serve an ALIAS. Its owner has chosen the names, so they are made for any client.
	flattens bool
	finding  []string // the zones whose servers are being looked up
}

// chain is an answer that may come from several sources. The code and the other sections are those of its last name.
type chain struct {
	rcode             int
	answer, ns, extra []dns.RR
	proofs            []dns.RR       // NSEC and NSEC3 records for the wildcards on the way, with their signatures
	last              recurse.Answer // of the last lookup
	joined            bool           // the chain is not the answer of one server
	edited            bool           // records of that answer were left out
	stale             bool
	err               error
}

func (c *chain) fail(err error) { *c = chain{rcode: dns.RcodeServerFailure, last: c.last, err: err} }

// resolving returns a resolution for the lookups that the server makes to complete an answer of its own.
func (s *Server) resolving(live *live, m *dns.Msg, from client) *resolution {
	q := queryTo(dns.Question{Qclass: dns.ClassINET}, m, nil, from)
	q.RD = true
	return &resolution{s: s, live: live, from: from, query: q}
}

// hasServers reports whether a Via names any servers on this agent.
func (s *Server) hasServers(via authdns.Via) bool { return via.Zone != "" || s.recursor.On() }

// mayAsk reports whether some servers may be asked for a client.
func (s *Server) mayAsk(via authdns.Via, from client) bool {
	return s.hasServers(via) && s.recursor.Allows(from.addr)
}

// leaves reports whether a reply of the zone leaves the name to other servers. Without the RD flag, this agent's own answer comes first.
func leaves(name authdns.Name, qtype uint16, a *authdns.Reply, rd bool) bool {
	if a.Outside {
		return rd || !answersAlone(name, qtype, a)
	}
	return rd && (a.Own != nil && a.Own.Referral || unknownAddress(name, a))
}

// answersAlone reports whether a client that gets no recursion gets this agent's part of a name, if there is one.
func answersAlone(name authdns.Name, qtype uint16, a *authdns.Reply) bool {
	return a.Shared && (qtype == dns.TypeDS || name.Arpa)
}

// local returns the zone's reply for a name.
func (x *resolution) local(ctx context.Context, name authdns.Name, qtype uint16) authdns.Reply {
	limited := timeout.After(ctx, x.live.cfg.Limits.RemoteTimeout)
	defer limited.Cancel()
	return x.live.zone.AnswerTo(limited, name, qtype, x.from.addr)
}

// alone is authdns.Zone.AnswerAlone with a time limit.
func (s *Server) alone(live *live, name authdns.Name, qtype uint16) (authdns.Reply, bool) {
	ctx := timeout.After(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer ctx.Cancel()
	return live.zone.AnswerAlone(ctx, name, qtype)
}

// elsewhere is authdns.Zone.Elsewhere with a time limit.
func (s *Server) elsewhere(live *live, name string, qtype uint16) (authdns.Via, bool) {
	ctx := timeout.After(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer ctx.Cancel()
	return live.zone.Elsewhere(ctx, live.zone.Parse(name), qtype)
}

// chase resolves a name to the end of its chain, and adds the records to c. It stops early at a name whose servers the client may not use.
func (x *resolution) chase(ctx context.Context, c *chain, target string, qtype uint16) {
	ctx, cancel := context.WithTimeout(ctx, chainTimeout)
	defer cancel()
	for target != "" && c.err == nil {
		c.joined, c.rcode, c.ns, c.extra = true, dns.RcodeSuccess, nil, nil
		name := x.live.zone.Parse(target)
		a := x.local(ctx, name, qtype)
		switch {
		case leaves(name, qtype, &a, true) && x.s.hasServers(a.Via) && (x.flattens || x.s.recursor.Allows(x.from.addr)):
			target = x.ask(ctx, c, name, qtype, &a)
		case a.Outside, a.Own != nil && a.Own.Referral, unknownAddress(name, &a):
			return
		default:
			x.from.trace.addOwn(x, target, qtype)
			target = x.take(c, name, qtype, &a)
		}
		if authdns.CountAliases(c.answer) > dnszone.MaxChain || target != "" && hasAlias(c.answer, target) {
			c.fail(errLongChain)
		}
	}
	x.from.trace.end(c.err)
}

// take adds a reply of the zone to c, and returns the name at which the chain goes on, or "".
func (x *resolution) take(c *chain, name authdns.Name, qtype uint16, a *authdns.Reply) (next string) {
	if a.Err != nil {
		c.fail(a.Err)
		return ""
	}
	c.joined, c.stale, c.rcode, c.ns, c.extra = true, c.stale || a.Stale, a.Rcode, a.Ns, a.Extra
	c.answer = appendNew(c.answer, a.Answer)
	if a.Own != nil && a.Own.Continue != "" {
		return a.Own.Continue
	}
	if _, host := lastAlias(a.Answer, name.Owner); host != "" && !a.Stored() && chases(qtype) {
		if _, ok := x.s.elsewhere(x.live, host, qtype); ok {
			return host
		}
	}
	return ""
}

// ask adds the answer of other servers to c, and returns the name at which the chain goes on, or "". a is the zone's reply for the name.
func (x *resolution) ask(ctx context.Context, c *chain, name authdns.Name, qtype uint16, a *authdns.Reply) (next string) {
	q := x.query
	q.Question.Name, q.Question.Qtype, q.Route = name.Owner, qtype, x.route(ctx, a)
	if x.lookups++; x.lookups > maxLookups {
		c.fail(errLookups)
		return ""
	}
	c.last = x.s.recursor.Ask(ctx, q)
	x.from.trace.add(x, &q, a.Via, &c.last)
	m := c.last.Msg
	if m == nil {
		c.fail(c.last.Err)
		return ""
	}
	believed, end, cut := x.believed(m.Answer, name.Owner, qtype, a.Via)
	if end == "" {
		c.fail(errLongChain)
		return ""
	}
	if a.Shared && m.Rcode == dns.RcodeNameError && len(believed) == 0 {
		if own, ok := x.s.alone(x.live, name, qtype); ok {
			return x.take(c, name, qtype, &own)
		}
		c.edited = true // the name may come to exist here
	}
	c.stale, c.edited = c.stale || c.last.Stale, c.edited || len(believed) < len(m.Answer)
	c.answer = appendNew(c.answer, believed)
	unfinished := m.Rcode == dns.RcodeSuccess && !hasOwner(believed, end) && !slices.ContainsFunc(m.Ns, isSOA)
	switch {
	case cut, unfinished && end != name.Owner && !m.Truncated: // an authoritative server stops at the end of its zone
		c.proofs = append(c.proofs, slices.DeleteFunc(m.Ns, func(rr dns.RR) bool { return !isProof(rr) })...)
		return end
	case m.Truncated && c.joined:
		c.fail(errTruncated)
		return ""
	}
	had := len(m.Extra)
	c.rcode, c.ns = m.Rcode, m.Ns
	c.extra = slices.DeleteFunc(m.Extra, func(rr dns.RR) bool { return !x.goesTo(a.Via, rr.Header().Name, rr.Header().Rrtype) })
	c.edited = c.edited || len(c.extra) < had
	return ""
}

// goesTo reports whether a query for a name would go to some servers.
func (x *resolution) goesTo(via authdns.Via, name string, qtype uint16) bool {
	other, ok := x.s.elsewhere(x.live, name, qtype)
	return ok && other.Zone == via.Zone
}

// believed returns the records of an answer that belong to the chain of a name, and the name at which they end. cut says that this
// name is for other servers, or for this agent. The name is "" for a loop.
func (x *resolution) believed(answer []dns.RR, name string, qtype uint16, via authdns.Via) (_ []dns.RR, end string, cut bool) {
	names := []string{name}
	for chases(qtype) && !cut {
		at := slices.IndexFunc(answer, func(rr dns.RR) bool { return isAliasOf(rr, name) })
		if at < 0 {
			break
		}
		if len(names) > dnszone.MaxChain {
			return nil, "", false
		}
		name = answer[at].(*dns.CNAME).Target
		if cut = !x.goesTo(via, name, qtype); !cut {
			names = append(names, name)
		}
	}
	foreign := func(rr dns.RR) bool {
		owner, t := rr.Header().Name, typeCovered(rr)
		return !slices.ContainsFunc(names, func(name string) bool {
			return catalog.EqualFold(owner, name) || t == dns.TypeDNAME && dns.IsSubDomain(owner, name) && dns.IsSubDomain(cmp.Or(via.Zone, "."), owner)
		})
	}
	if slices.ContainsFunc(answer, foreign) {
		answer = slices.DeleteFunc(slices.Clone(answer), foreign)
	}
	return answer, name, cut
}

// chases reports whether a query of a type goes on at the target of a CNAME record. The others are answered at the alias itself.
func chases(qtype uint16) bool {
	return qtype != dns.TypeCNAME && qtype != dns.TypeANY && qtype != dns.TypeRRSIG && qtype != dns.TypeNSEC
}

// appendNew appends records to a chain. A DNAME record may apply twice, and is given once.
func appendNew(chain, more []dns.RR) []dns.RR {
	if len(chain) == 0 {
		return more
	}
	for _, rr := range more {
		if typeCovered(rr) != dns.TypeDNAME || !slices.ContainsFunc(chain, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) }) {
			chain = append(chain, rr)
		}
	}
	return chain
}

// typeCovered returns the type of a record, or the type that it signs.
func typeCovered(rr dns.RR) uint16 {
	if sig, ok := rr.(*dns.RRSIG); ok {
		return sig.TypeCovered
	}
	return rr.Header().Rrtype
}

func isProof(rr dns.RR) bool {
	return typeCovered(rr) == dns.TypeNSEC || typeCovered(rr) == dns.TypeNSEC3
}

func isSOA(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeSOA }

func isAliasOf(rr dns.RR, name string) bool {
	_, is := rr.(*dns.CNAME)
	return is && catalog.EqualFold(rr.Header().Name, name)
}

func hasAlias(rrs []dns.RR, name string) bool {
	return slices.ContainsFunc(rrs, func(rr dns.RR) bool { return isAliasOf(rr, name) })
}

func hasOwner(rrs []dns.RR, name string) bool {
	return slices.ContainsFunc(rrs, func(rr dns.RR) bool { return catalog.EqualFold(rr.Header().Name, name) })
}
