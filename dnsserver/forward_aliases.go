package dnsserver

import (
	"context"
	"slices"
	"sync"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
)

// This file resolves the external CNAME and SRV targets in the agent's own answers through upstream servers, because stub resolvers
// do not chase them.

const (
	// maxExternal limits the records taken from recursors for a non-EDNS (512-byte) answer. CNAMEs
	// count towards the limit, but one address is always allowed after them.
	maxExternal = 5
	// maxTargets is the maximum number of SRV targets resolved for one answer. It bounds the
	// upstream queries that a single client query can trigger.
	maxTargets = 16
)

// complete resolves the external names in reply a. It adds the records of the final CNAME target, and the addresses of SRV targets.
func (s *Server) complete(req *request, name authdns.Name, a *authdns.Reply) {
	switch {
	case a.Rcode != dns.RcodeSuccess || len(a.Answer) == 0:
	case a.Own != nil && a.Own.Continue != "":
		if req.msg.RecursionDesired || a.Own.Flatten != "" {
			s.continueOwn(req, a)
		}
	case !a.Stored():
		s.resolveHosts(req, name, a)
	}
}

// failChain turns a into a SERVFAIL reply, for a CNAME chain that could not be resolved.
func failChain(a *authdns.Reply, err error) {
	a.Rcode, a.Answer, a.Ns, a.Extra, a.Err = dns.RcodeServerFailure, nil, nil, nil, err
}

// addressType returns the query type to use when resolving a host name. ANY becomes A, matching Consul 1.21.
func addressType(qtype uint16) uint16 {
	if qtype == dns.TypeANY {
		return dns.TypeA
	}
	return qtype
}

// continueOwn chases a CNAME chain that leads out of a user's DNS zone, and adds the result to a.
func (s *Server) continueOwn(req *request, a *authdns.Reply) {
	x, c := s.resolving(req), &chain{answer: a.Answer}
	x.flattens = a.Own.Flatten != ""
	x.query.DO = req.dnssecOK() && !x.flattens
	x.chase(s.ctx, c, a.Own.Continue, addressType(req.question().Qtype))
	a.Stale = a.Stale || c.stale
	switch {
	case c.err != nil:
		failChain(a, c.err)
	case x.lookups == 0:
	case !x.flattens:
		a.Rcode, a.Answer, a.Extra = c.rcode, c.answer, nil
		a.Ns = slices.DeleteFunc(append(c.ns, c.proofs...), func(rr dns.RR) bool { return typeCovered(rr) != dns.TypeSOA && !isProof(rr) })
	default:
		at := max(slices.IndexFunc(c.answer, func(rr dns.RR) bool { return isCNAMEOf(rr, a.Own.Flatten) }), 0)
		flat := authdns.Flattened(c.answer[at:])
		if a.Answer = append(c.answer[:at], flat...); flat == nil {
			a.Ns = a.Own.Denial // RFC 2308, section 3
		}
	}
}

// resolveHosts resolves the host names that services and nodes have as addresses, and adds the records to a. If a host name does
// not exist, the answer contains just the CNAME record, as in Consul. The addresses of SRV targets are optional, so those lookups
// are limited to Limits.RemoteTimeout.
func (s *Server) resolveHosts(req *request, name authdns.Name, a *authdns.Reply) {
	limit := maxExternal
	if req.opt != nil {
		limit = authdns.RoomTCP(dns.TypeA).Answers
	}
	lookup := func(ctx context.Context, x *resolution, host string, qtype uint16) *chain {
		c := new(chain)
		x.query.InOrder = true // as in Consul, a truncated answer keeps the upstream's first addresses
		if x.chase(ctx, c, host, qtype); c.rcode != dns.RcodeSuccess {
			c.answer = nil
		}
		c.answer = c.answer[:min(len(c.answer), max(limit, authdns.CountCNAMEs(c.answer)+1))]
		return c
	}
	switch qtype := addressType(req.question().Qtype); qtype {
	case dns.TypeA, dns.TypeAAAA:
		at, host := lastCNAME(a.Answer, name.Owner)
		if host == "" {
			return
		}
		if _, ok := s.elsewhere(req.live, host, qtype); !ok {
			return
		}
		x := s.resolving(req)
		x.query.DO = req.dnssecOK()
		c := lookup(s.ctx, x, host, qtype)
		if c.err != nil {
			failChain(a, c.err)
			return
		}
		if name.Kind != authdns.Node { // all records in a service answer use the service's TTL
			setTTL(c.answer, a.Answer[at].Header().Ttl)
		}
		a.Answer, a.Stale = slices.Insert(a.Answer, at+1, c.answer...), a.Stale || c.stale
		s.shuffleGiven(req, a.Answer, qtype)
		if x.query.DO {
			a.Ns = append(append(a.Ns, c.proofs...), slices.DeleteFunc(c.ns, func(rr dns.RR) bool { return typeCovered(rr) == dns.TypeNS })...)
		}
	case dns.TypeSRV:
		ctx, cancel := context.WithTimeout(s.ctx, req.live.cfg.Limits.RemoteTimeout)
		defer cancel()
		from, live, msg := req.from, req.live, req.msg // capturing a whole request would cost an allocation
		from.trace = nil                               // the trace is not safe for these concurrent lookups
		a.Extra = append(a.Extra, s.resolveTargets(a, live, func(host string) []dns.RR {
			return lookup(ctx, s.resolving(&request{from: from, live: live, msg: msg}), host, dns.TypeA).answer
		})...)
	}
}

// shuffleGiven shuffles the address records in answer. Over UDP, it shuffles only the leading records that fit within
// udp_answer_limit.
func (s *Server) shuffleGiven(req *request, answer []dns.RR, qtype uint16) {
	if !req.from.tcp {
		room, _ := s.room(req)
		answer = answer[:min(len(answer), room.Answers)]
	}
	var at []int
	for i, rr := range answer {
		if rr.Header().Rrtype == qtype {
			at = append(at, i)
		}
	}
	req.live.zone.Shuffle(len(at), func(i, j int) { answer[at[i]], answer[at[j]] = answer[at[j]], answer[at[i]] })
}

// resolveTargets looks up the targets of SRV records that have no address in the answer.
func (s *Server) resolveTargets(r *authdns.Reply, live *live, lookup func(host string) []dns.RR) []dns.RR {
	var targets []string
	seen := map[string]bool{}
	for _, rr := range r.Answer {
		srv, ok := rr.(*dns.SRV)
		if !ok || len(targets) == maxTargets {
			continue
		}
		_, end := lastCNAME(r.Extra, srv.Target)
		if end == "" && !hasRecords(r.Extra, srv.Target) {
			end = srv.Target
		}
		if end == "" || seen[catalog.Fold(end)] {
			continue
		}
		seen[catalog.Fold(end)] = true
		if _, ok := s.elsewhere(live, end, dns.TypeA); ok {
			targets = append(targets, end)
		}
	}
	found := make([][]dns.RR, len(targets))
	var wg sync.WaitGroup
	for i, target := range targets {
		wg.Go(func() {
			defer func() { // the query goroutine's recover does not cover this goroutine
				if v := recover(); v != nil {
					s.panicked(target, v)
				}
			}()
			found[i] = lookup(target)
		})
	}
	wg.Wait()
	var out []dns.RR
	for _, rrs := range found {
		setTTL(rrs, r.Answer[0].Header().Ttl)
		for _, rr := range rrs {
			if !slices.ContainsFunc(out, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) }) {
				out = append(out, rr)
			}
		}
	}
	return out
}

func hasRecords(rrs []dns.RR, name string) bool {
	return slices.ContainsFunc(rrs, func(rr dns.RR) bool {
		t := rr.Header().Rrtype
		return t != dns.TypeTXT && catalog.EqualFold(rr.Header().Name, name)
	})
}

// chainEnd walks the CNAME chain in rrs that starts at name. It returns the index of the last CNAME record, or -1, and the name at
// which the chain ends.
func chainEnd(rrs []dns.RR, name string) (at int, end string) {
	at = -1
	for range rrs { // bound the iterations in case of a CNAME loop
		i := slices.IndexFunc(rrs, func(rr dns.RR) bool { return isCNAMEOf(rr, name) })
		if i < 0 {
			break
		}
		at, name = i, rrs[i].(*dns.CNAME).Target
	}
	return at, name
}

// lastCNAME is like chainEnd, but returns the target only if it still needs resolving. target is "" if there is no CNAME record, or
// if rrs already contains the target's records.
func lastCNAME(rrs []dns.RR, name string) (at int, target string) {
	if at, target = chainEnd(rrs, name); at < 0 || hasRecords(rrs, target) {
		return at, ""
	}
	return at, target
}

func setTTL(rrs []dns.RR, ttl uint32) {
	for _, rr := range rrs {
		rr.Header().Ttl = ttl
	}
}
