package dnsserver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// This file chases CNAME chains. Resolution restarts at each target (RFC 1034, section 4.3.2). An upstream server's records are
// therefore trusted only for names that would be routed to that server.

const (
	// chainTimeout limits the total time spent chasing a CNAME chain after its first lookup. By then a stub resolver has timed out
	// twice.
	chainTimeout = 10 * time.Second
	// maxLookups limits the upstream queries for one CNAME chain, including queries for the upstream servers' own addresses.
	maxLookups = 2 * dnszone.MaxChain
)

var (
	errLongChain = fault.Newf(fault.Invalid, "the CNAME records of the name form a loop, or a chain of more than %d", dnszone.MaxChain)
	errLookups   = fault.Newf(fault.Invalid, "the name needs more than %d queries to other servers", maxLookups)
	errTruncated = fault.Newf(fault.Unavailable, "a server has truncated its answer, and cannot be reached over TCP")
)

// resolution holds the state shared by all lookups made for one client query.
type resolution struct {
	s       *Server
	live    *live
	from    client
	query   recurse.Query // template for upstream queries; ask fills in the question and route
	lookups int
	// flattens is set while resolving the target of an ALIAS record. Such lookups are allowed even for clients that may not use
	// recursion, because the zone's owner chose the target.
	flattens bool
	finding  []string // the zones whose servers are being looked up
}

// chain accumulates the answer for a CNAME chain, possibly from several sources. rcode, ns and extra belong to the last name in the
// chain.
type chain struct {
	rcode             int
	answer, ns, extra []dns.RR
	proofs            []dns.RR       // NSEC and NSEC3 records, with signatures, for wildcard matches along the chain
	last              recurse.Answer // result of the most recent upstream query
	joined            bool           // the agent assembled the answer instead of taking it from one upstream server
	edited            bool           // some of the upstream's records were dropped
	stale             bool
	err               error
}

func (c *chain) fail(err error) { *c = chain{rcode: dns.RcodeServerFailure, last: c.last, err: err} }

// resolving returns a new resolution for the recursive lookups that complete the agent's own answer to req.
func (s *Server) resolving(req *request) *resolution {
	q := req.upstreamQuery(dns.Question{Qclass: dns.ClassINET})
	q.RD = true
	return &resolution{s: s, live: req.live, from: req.from, query: q}
}

// hasServers reports whether via has upstream servers to ask: it names a forwarded or delegated zone, or recursors are configured.
func (s *Server) hasServers(via authdns.Via) bool { return via.Zone != "" || s.recursor.On() }

// mayAsk reports whether via has upstream servers and the client is allowed to use recursion.
func (s *Server) mayAsk(via authdns.Via, from client) bool {
	return s.hasServers(via) && s.recursor.Allows(from.addr)
}

// goesUpstream reports whether name should be sent to upstream servers, given the local zone's reply a. rd is the query's RD flag;
// without it, the agent prefers its own answer.
func goesUpstream(name authdns.Name, qtype uint16, a *authdns.Reply, rd bool) bool {
	if a.Outside {
		return rd || !prefersLocal(name, qtype, a)
	}
	return rd && ((a.Own != nil && a.Own.Referral) || unknownAddress(name, a))
}

// prefersLocal reports whether a query without recursion is answered from local data, although upstream servers normally answer the
// name. This applies to DS queries and reverse names that the agent may also have.
func prefersLocal(name authdns.Name, qtype uint16, a *authdns.Reply) bool {
	return a.Shared && (qtype == dns.TypeDS || name.Arpa)
}

// local answers name from the catalog and the users' DNS zones, without asking upstream servers.
func (x *resolution) local(ctx context.Context, name authdns.Name, qtype uint16) authdns.Reply {
	limited := deadline.After(ctx, x.live.cfg.Limits.RemoteTimeout)
	defer limited.Cancel()
	return x.live.zone.AnswerTo(limited, name, qtype, x.from.addr)
}

// localOnly answers name from local data only, as authdns.Zone.AnswerLocalOnly does, within Limits.RemoteTimeout.
func (s *Server) localOnly(live *live, name authdns.Name, qtype uint16) (authdns.Reply, bool) {
	ctx := deadline.After(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer ctx.Cancel()
	return live.zone.AnswerLocalOnly(ctx, name, qtype)
}

// elsewhere returns the upstream servers for name, as authdns.Zone.Elsewhere does, within Limits.RemoteTimeout.
func (s *Server) elsewhere(live *live, name string, qtype uint16) (authdns.Via, bool) {
	ctx := deadline.After(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer ctx.Cancel()
	return live.zone.Elsewhere(ctx, live.zone.Parse(name), qtype)
}

// chase resolves target to the end of its CNAME chain, and adds the records to c. It stops early at a name that needs upstream
// servers that the client may not use.
func (x *resolution) chase(ctx context.Context, c *chain, target string, qtype uint16) {
	ctx, cancel := context.WithTimeout(ctx, chainTimeout)
	defer cancel()
	for target != "" && c.err == nil {
		c.joined, c.rcode, c.ns, c.extra = true, dns.RcodeSuccess, nil, nil
		name := x.live.zone.Parse(target)
		a := x.local(ctx, name, qtype)
		switch {
		case goesUpstream(name, qtype, &a, true) && x.s.hasServers(a.Via) && (x.flattens || x.s.recursor.Allows(x.from.addr)):
			target = x.ask(ctx, c, name, qtype, &a)
		case a.Outside, a.Own != nil && a.Own.Referral, unknownAddress(name, &a):
			return
		default:
			x.from.trace.addOwn(x, target, qtype)
			target = x.take(c, name, qtype, &a)
		}
		if authdns.CountCNAMEs(c.answer) > dnszone.MaxChain || (target != "" && hasCNAME(c.answer, target)) {
			c.fail(errLongChain)
		}
	}
	x.from.trace.end(c.err)
}

// take adds the local reply a to c. It returns the next name to resolve, or "" if the chain ends here.
func (x *resolution) take(c *chain, name authdns.Name, qtype uint16, a *authdns.Reply) (next string) {
	x.s.noteLookup(x.from, a)
	if a.Err != nil {
		c.fail(a.Err)
		return ""
	}
	c.joined, c.stale, c.rcode, c.ns, c.extra = true, c.stale || a.Stale, a.Rcode, a.Ns, a.Extra
	c.answer = appendNew(c.answer, a.Answer)
	if a.Own != nil && a.Own.Continue != "" {
		return a.Own.Continue
	}
	if _, host := lastCNAME(a.Answer, name.Owner); host != "" && !a.Stored() && chases(qtype) {
		if _, ok := x.s.elsewhere(x.live, host, qtype); ok {
			return host
		}
	}
	return ""
}

// ask queries the upstream servers for name and adds their answer to c. The local reply a says which servers to ask. ask returns
// the next name to resolve, or "" if the chain ends here.
func (x *resolution) ask(ctx context.Context, c *chain, name authdns.Name, qtype uint16, a *authdns.Reply) (next string) {
	if own, ok := x.special(ctx, name, qtype, a); ok {
		x.lookups++ // this answer stands in for an upstream's
		x.from.trace.addSpecial(x, name.Owner, qtype, own.Rcode)
		return x.take(c, name, qtype, &own)
	}
	q := x.query
	q.Question.Name, q.Question.Qtype, q.Route = name.Owner, qtype, x.route(ctx, a)
	if x.lookups++; x.lookups > maxLookups {
		c.fail(errLookups)
		return ""
	}
	c.last = x.s.recursor.Ask(ctx, q)
	x.from.trace.add(x, &q, a.Via, &c.last)
	m := c.last.Msg
	if a.Shared && a.Via.Zone == "" && name.Kind == authdns.Reverse && lacksName(m, qtype) {
		if own, ok := x.s.localOnly(x.live, name, qtype); ok {
			return x.take(c, name, qtype, &own)
		}
	}
	if m == nil {
		c.fail(c.last.Err)
		return ""
	}
	trusted, end, cut := x.dropUntrusted(m.Answer, name.Owner, qtype, a.Via)
	if end == "" {
		c.fail(errLongChain)
		return ""
	}
	if a.Shared && m.Rcode == dns.RcodeNameError && len(trusted) == 0 {
		if own, ok := x.s.localOnly(x.live, name, qtype); ok {
			return x.take(c, name, qtype, &own)
		}
		c.edited = true // keep the NXDOMAIN off the fast path: the name may be created locally later
	}
	c.stale, c.edited = c.stale || c.last.Stale, c.edited || len(trusted) < len(m.Answer)
	c.answer = appendNew(c.answer, trusted)
	unfinished := m.Rcode == dns.RcodeSuccess && !hasOwner(trusted, end) && !slices.ContainsFunc(m.Ns, isSOA)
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

// lacksName reports whether the recursors have denied a reverse name or have failed. m is nil if they gave no reply.
func lacksName(m *dns.Msg, qtype uint16) bool {
	return m == nil || m.Rcode != dns.RcodeSuccess || (qtype == dns.TypePTR && len(m.Answer) == 0 && !m.Truncated)
}

// goesTo reports whether a query for name would be routed to the upstream servers in via.
func (x *resolution) goesTo(via authdns.Via, name string, qtype uint16) bool {
	other, ok := x.s.elsewhere(x.live, name, qtype)
	return ok && other.Zone == via.Zone && (via.Zone != "" || !x.isPrivate(name, qtype))
}

// dropUntrusted filters the records of an upstream answer. It follows the CNAME chain from name for as long as each name is
// routed to the servers in via, and keeps the records of those names.
//
// end is the last name reached, or "" if the chain loops or is too long. cut is true if other servers, or this agent, must resolve
// that last name.
func (x *resolution) dropUntrusted(answer []dns.RR, name string, qtype uint16, via authdns.Via) (_ []dns.RR, end string, cut bool) {
	names := []string{name}
	for chases(qtype) && !cut {
		at := slices.IndexFunc(answer, func(rr dns.RR) bool { return isCNAMEOf(rr, name) })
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
			return catalog.EqualFold(owner, name) || (t == dns.TypeDNAME && dns.IsSubDomain(owner, name) && dns.IsSubDomain(cmp.Or(via.Zone, "."), owner))
		})
	}
	if slices.ContainsFunc(answer, foreign) {
		answer = slices.DeleteFunc(slices.Clone(answer), foreign)
	}
	return answer, name, cut
}

// chases reports whether a query of type qtype continues at the target of a CNAME record. The remaining types are answered at the
// CNAME's owner name.
func chases(qtype uint16) bool {
	return qtype != dns.TypeCNAME && qtype != dns.TypeANY && qtype != dns.TypeRRSIG && qtype != dns.TypeNSEC
}

// appendNew appends more to chain, skipping duplicate DNAME records. The same DNAME record can apply twice in one chain.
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

func isCNAMEOf(rr dns.RR, name string) bool {
	_, is := rr.(*dns.CNAME)
	return is && catalog.EqualFold(rr.Header().Name, name)
}

func hasCNAME(rrs []dns.RR, name string) bool {
	return slices.ContainsFunc(rrs, func(rr dns.RR) bool { return isCNAMEOf(rr, name) })
}

func hasOwner(rrs []dns.RR, name string) bool {
	return slices.ContainsFunc(rrs, func(rr dns.RR) bool { return catalog.EqualFold(rr.Header().Name, name) })
}
