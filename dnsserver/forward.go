package dnsserver

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
)

// checkRecursors returns an error if a recursor is an address of this server, as queries would
// loop.
func checkRecursors(cfg *Config) error {
	if len(cfg.Recursion.Upstreams) == 0 {
		return nil
	}
	var listening []netip.AddrPort
	for _, a := range cfg.Addrs {
		if ap, err := netip.ParseAddrPort(a); err == nil { // Validate reports the invalid ones
			listening = append(listening, ap)
		}
	}
	for _, a := range cfg.Shared() {
		if len(listening) > 0 {
			listening = append(listening, netip.AddrPortFrom(a, listening[0].Port()))
		}
	}
	return cfg.Recursion.CheckLoop(listening, localAddr)
}

// localAddr reports whether the address is assigned to a local interface.
func localAddr(a netip.Addr) bool {
	addrs, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(addrs, func(n net.Addr) bool {
		p, err := netip.ParsePrefix(n.String())
		return err == nil && p.Addr().Unmap() == a.Unmap().WithZone("")
	})
}

// unknownAddress reports whether a name under .arpa may be sent to the recursors. That is the case if the name is in no user's DNS
// zone and is not known to be in the catalog. A failed catalog lookup counts as a miss, because most addresses are not in the
// catalog and must resolve while the servers are down.
func unknownAddress(name authdns.Name, a *authdns.Reply) bool {
	if _, own := errors.AsType[*authdns.ZoneError](a.Err); own || a.Own != nil || authdns.MayExist(a.Err) {
		return false
	}
	return name.Arpa && (a.Rcode == dns.RcodeNameError || a.Err != nil || name.Kind == authdns.Empty)
}

// upstreamQuery returns the query that asks upstream servers question on behalf of req. It has no EDNS settings.
func (req *request) upstreamQuery(question dns.Question) recurse.Query {
	return recurse.Query{
		Question: question, RD: req.msg.RecursionDesired, CD: req.msg.CheckingDisabled,
		TCP: req.from.tcp, Client: req.from.addr, OnWait: req.from.onWait,
	}
}

// unforwardable reports whether qtype is a meta or zone-transfer type that cannot be forwarded.
func unforwardable(qtype uint16) bool {
	switch qtype {
	case dns.TypeNone, dns.TypeOPT, dns.TypeTKEY, dns.TypeTSIG, dns.TypeIXFR, dns.TypeAXFR:
		return true
	}
	return false
}

// forward fills in the reply r with the answer from upstream servers, and reports whether that answer is stale. own is the local
// zone's reply, which says which upstream servers to ask. version is the routing version from before that reply was built.
func (s *Server) forward(req *request, r *dns.Msg, name authdns.Name, own *authdns.Reply, version routingVersion) (stale bool) {
	question := req.question()
	if unforwardable(question.Qtype) {
		r.Rcode, r.Extra = dns.RcodeNotImplemented, req.onlyOPT(0)
		return false
	}
	x := &resolution{s: s, live: req.live, from: req.from, query: req.upstreamQuery(question)}
	if req.opt != nil {
		x.query.DO, x.query.Subnet = req.opt.Do(), recurse.SubnetOf(req.opt)
	}
	c := new(chain)
	if next := x.ask(s.ctx, c, name, question.Qtype, own); next != "" {
		x.chase(s.ctx, c, next, question.Qtype)
	}
	req.from.trace.end(c.err)
	a := c.last
	r.Rcode, r.RecursionAvailable = c.rcode, true
	if c.err != nil {
		if req.opt != nil {
			own := replyOPT(req.opt, a.Info)
			own.Option = append(own.Option, a.EDE...)
			r.Extra = []dns.RR{own}
		}
		if ce := s.deps.Logger.Check(zap.DebugLevel, "the recursors gave no answer"); ce != nil {
			ce.Write(zap.String("name", question.Name), zap.Error(c.err))
		}
		return false
	}
	r.Answer, r.Ns, r.Extra = c.answer, append(c.ns, c.proofs...), c.extra
	if c.joined {
		a = recurse.Answer{Msg: new(dns.Msg), OPT: joinedOPT(req.opt), Stale: c.stale}
		if c.stale {
			a.Info = dns.ExtendedErrorCodeStaleAnswer
		}
	} else {
		r.Authoritative, r.RecursionAvailable = a.Msg.Authoritative, a.Msg.RecursionAvailable
		r.AuthenticatedData = a.Msg.AuthenticatedData && (req.msg.AuthenticatedData || req.dnssecOK())
	}
	varies := req.live.variesByHome(r)
	if !c.joined && !c.edited && !varies {
		version.approve(&a)
	}
	if a.Truncated && !req.from.tcp && req.opt == nil {
		// The client retries over TCP, and the answer is cached by then.
		r.Answer, r.Ns, r.Extra, r.Truncated = nil, nil, nil, true
		return a.Stale
	}
	s.fitForwarded(req, r, &a)
	if varies || c.joined {
		req.narrowScope(r)
	}
	return a.Stale
}

// joinedOPT returns a substitute for the upstream's OPT record, for an answer combined from several sources. Its scope is the
// client's full subnet, because any part of the answer may depend on that subnet.
func joinedOPT(opt *dns.OPT) *dns.OPT {
	if opt == nil {
		return nil
	}
	joined := replyOPT(opt, 0)
	joined.SetDo(opt.Do())
	if e := recurse.SubnetOf(joined); e != nil {
		e.SourceScope = e.SourceNetmask
	}
	return joined
}

// fitForwarded truncates a forwarded answer to the size that the client accepts. Dropping
// records always sets the TC flag, because a partial answer would be wrong.
func (s *Server) fitForwarded(req *request, r *dns.Msg, a *recurse.Answer) {
	room, capped := s.room(req)
	room.Answers, room.Plain = authdns.RoomTCP(dns.TypeA).Answers, false // the upstream chose the number of answers
	var own *dns.OPT
	if req.opt != nil {
		own = forwardedOPT(req.opt, a)
		room.Size -= dns.Len(own)
	}
	compress := r.Compress
	r.Compress = true // the upstream compressed the answer, which may not fit otherwise
	cut, empty := authdns.Fit(r, room)
	r.Compress = compress || cut || r.Len() > room.Size
	if cut {
		s.countCut(req, capped)
	}
	r.Truncated = cut || empty || a.Msg.Truncated
	if own != nil {
		r.Extra = append(r.Extra, own)
	}
}

// forwardedOPT returns the OPT record for a forwarded reply. It has the upstream's UDP size, DO
// flag, client subnet and Extended DNS Errors.
func forwardedOPT(opt *dns.OPT, a *recurse.Answer) *dns.OPT {
	own := replyOPT(opt, a.Info)
	if a.OPT == nil {
		return own
	}
	own.SetUDPSize(max(a.OPT.UDPSize(), authdns.PlainSize))
	if a.OPT.Do() {
		own.SetDo()
	}
	if e := recurse.SubnetOf(a.OPT); e != nil && recurse.SubnetOf(opt) != nil {
		own.Option = slices.DeleteFunc(own.Option, func(o dns.EDNS0) bool { return o.Option() == dns.EDNS0SUBNET })
		own.Option = append(own.Option, e)
	}
	for _, o := range a.OPT.Option {
		if _, ok := o.(*dns.EDNS0_EDE); ok && !a.Stale {
			own.Option = append(own.Option, o)
		}
	}
	return own
}
