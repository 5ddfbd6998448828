package dnsserver

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"runtime/debug"
	"slices"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/timeout"
	"consul.internal/view"
)

// Offsets and bits of the message header (RFC 1035, section 4.1.1).
const (
	headerLen = 12

	flagQR = 1 << 15
	flagRD = 1 << 8

	rcodeMask = 0xF // applies to the second flags byte

	opcodeShift = 11
	opcodeMask  = 0xF
)

// respond returns the reply to req, or nil if none should be sent. The reply is stored in out
// if it fits. respond may be called concurrently.
func (s *Server) respond(req, out []byte, from client) []byte {
	if resp := s.answerFast(req, out, from); resp != nil {
		return resp
	}
	return s.answerSlow(req, out, from)
}

// answerSlow answers a message on the slow path and packs the answer for the next query.
func (s *Server) answerSlow(req, out []byte, from client) []byte {
	resp := s.handle(req, out, from)
	if s.fast != nil && len(resp) >= headerLen && resp[3]&rcodeMask != dns.RcodeServerFailure {
		s.packAnswer(req, from, resp[3]&rcodeMask == dns.RcodeNameError)
	}
	return resp
}

// handle answers a message on the slow path, which accepts every kind of query.
func (s *Server) handle(req, out []byte, from client) (resp []byte) {
	if len(req) < headerLen {
		s.count.ignored.Add(1)
		return nil
	}
	flags := binary.BigEndian.Uint16(req[2:])
	if flags&flagQR != 0 { // a reply; answering it could cause a loop
		s.count.ignored.Add(1)
		return nil
	}
	var m dns.Msg
	defer func() {
		if v := recover(); v != nil {
			s.panicked(questionName(&m), v)
			resp = s.failure(&m, req, out, from)
		}
	}()
	if isUpdate(req) {
		if resp := s.passUpdate(req, out, from); resp != nil {
			return resp
		}
		return s.update(req, out, from)
	}
	if isNotify(req) {
		return s.notify(req, out, from)
	}
	if flags>>opcodeShift&opcodeMask != dns.OpcodeQuery {
		return s.bare(req, out, dns.RcodeNotImplemented)
	}
	if !plausible(req) {
		return s.bare(req, out, dns.RcodeFormatError)
	}
	var err error
	if m, err = unpackQuery(req); err != nil || len(m.Question) != 1 || m.Question[0].Qclass == 0 {
		return s.bare(req, out, dns.RcodeFormatError)
	}
	opt, ok := optOf(&m)
	cookie, whole := cookieOf(opt)
	if !ok || !whole {
		return s.bare(req, out, dns.RcodeFormatError)
	}
	if len(cookie) > 0 && !s.guards.givesCookie(&s.live.Load().cfg.Guard, len(cookie), from.addr) {
		opt.Option = slices.DeleteFunc(opt.Option, isCookie)
	}
	if isSigned(&m) {
		if resp := s.passThrough(&m, req, out, from); resp != nil {
			return resp
		}
	}
	start := s.timers.start()
	signer, r := s.verifySecondary(&m, req, from)
	if signer == nil && r == nil && s.precedesUpdate(&m) {
		return s.update(req, out, from)
	}
	var stale bool
	if r == nil {
		r, stale = s.reply(s.current(), &m, opt, from)
	}
	if signer == nil || !signer.Valid() {
		s.refuseUnknown(r, opt, from)
	}
	s.countName(r, stale)
	if opt != nil && r.IsEdns0() == nil {
		r.Extra = append(r.Extra, replyOPT(opt, 0))
	}
	s.guards.setCookie(r, opt, from)
	if signer != nil {
		resp, err = packSigned(r, signer, opt, from)
	} else {
		s.addNSID(r, opt, from)
		resp, err = packPadded(r, out, opt, from)
	}
	if err != nil {
		s.deps.Logger.Warn("could not encode a DNS reply; answered SERVFAIL", zap.String("name", m.Question[0].Name), zap.Error(err))
		return s.failure(&m, req, out, from)
	}
	s.count.rcode(r.Rcode)
	s.timers.observe(r, start)
	if signer != nil && signer.Valid() {
		return resp // clients with a valid TSIG key are not rate-limited
	}
	return s.limitRate(r, resp, out, opt, from)
}

// plausible reports whether the sections of a query have valid counts: one question and at most
// the SOA record of an IXFR query, an OPT and a TSIG record.
func plausible(req []byte) bool {
	count := func(at int) uint16 { return binary.BigEndian.Uint16(req[at:]) }
	return count(4) == 1 && count(6) <= 1 && count(8) <= 1 && count(10) <= 2
}

// bare returns a reply without a question, for queries that could not be parsed. It has an OPT
// record if the query has one.
func (s *Server) bare(req, out []byte, rcode int) []byte {
	if len(out) < headerLen+plainOPT {
		out = make([]byte, headerLen, headerLen+plainOPT)
	}
	out = out[:headerLen]
	clear(out)
	flags := binary.BigEndian.Uint16(req[2:])
	copy(out, req[:2])
	flags = flagQR | flags&(opcodeMask<<opcodeShift|flagRD) | uint16(rcode)
	binary.BigEndian.PutUint16(out[2:], flags)
	s.count.rcode(rcode)
	return appendOPT(out, req)
}

// failure returns a SERVFAIL reply. It echoes the question when possible, because resolvers
// ignore replies that lack one.
func (s *Server) failure(m *dns.Msg, req, out []byte, from client) []byte {
	if len(m.Question) == 1 {
		r := new(dns.Msg)
		r.SetRcode(m, dns.RcodeServerFailure)
		if opt, ok := optOf(m); ok && opt != nil {
			r.Extra = []dns.RR{replyOPT(opt, 0)}
			s.guards.setCookie(r, opt, from)
		}
		if resp, err := r.PackBuffer(out); err == nil {
			s.count.rcode(dns.RcodeServerFailure)
			return resp
		}
	}
	return s.bare(req, out, dns.RcodeServerFailure)
}

// reply returns the reply to a well-formed query, and whether it is stale.
func (s *Server) reply(live *live, m *dns.Msg, opt *dns.OPT, from client) (r *dns.Msg, stale bool) {
	question := m.Question[0]
	r = &dns.Msg{}
	r.SetReply(m) // copies the ID, question, RD and CD
	r.Compress = !live.cfg.DisableCompression
	r.RecursionAvailable = s.recursor.Serves(from.addr)
	if opt != nil && opt.Version() != 0 {
		r.Rcode = dns.RcodeBadVers
		r.Extra = []dns.RR{replyOPT(opt, 0)}
		return r, false
	}
	if question.Qclass != dns.ClassINET && question.Qclass != dns.ClassANY {
		chaos := authdns.Chaos{Version: live.cfg.Chaos.Version, Hostname: s.identity(&live.cfg, from)}
		a := chaos.Answer(question)
		r.Rcode, r.Authoritative, r.Answer = a.Rcode, a.Authoritative, a.Answer
		if opt != nil {
			r.Extra = []dns.RR{replyOPT(opt, 0)}
		}
		return r, false
	}
	version := s.routingVersion(live)
	live = live.with(live.zone.For(clientOf(opt, from)))
	name := live.zone.Parse(question.Name)
	// The zone applies the shorter QueryTimeout to names in the local datacenter.
	ctx := timeout.After(s.ctx, live.cfg.Limits.RemoteTimeout)
	a := live.zone.AnswerTo(ctx, name, question.Qtype, clientOf(opt, from))
	ctx.Cancel()
	if leaves(name, question.Qtype, &a, m.RecursionDesired) && s.mayAsk(a.Via, from) {
		return r, s.forward(r, m, opt, &resolution{s: s, live: live, from: from, version: version}, name, &a)
	}
	if a.Outside && answersAlone(name, question.Qtype, &a) {
		if own, ok := s.alone(live, name, question.Qtype); ok {
			a = own
		}
	}
	if a.Outside && s.hasServers(a.Via) {
		s.recursor.ReportStranger(from.addr)
		refuse(r, opt)
		return r, false
	}
	if s.recursor.Allows(from.addr) || (a.Own != nil && a.Own.Flatten != "") {
		s.complete(&a, m, name, opt, live, from)
	}
	r.Rcode, r.Authoritative = a.Rcode, a.Authoritative
	r.Answer, r.Ns, r.Extra = a.Answer, a.Ns, a.Extra
	s.count.steered.add(s.count.steered.labelOf(&a), 1)
	return r, s.finish(r, &a, live, opt, from)
}

// finish truncates a reply to the allowed size and adds its OPT record. It reports whether the answer is stale.
func (s *Server) finish(r *dns.Msg, a *authdns.Reply, live *live, opt *dns.OPT, from client) (stale bool) {
	var info uint16
	switch {
	case tokenRefused(a.Err), errors.Is(a.Err, view.ErrLostToken):
		info = dns.ExtendedErrorCodeProhibited
	case errors.Is(a.Err, view.ErrNotReady), errors.Is(a.Err, view.ErrNoRights):
		info = dns.ExtendedErrorCodeNotReady
	case a.Stale:
		info = dns.ExtendedErrorCodeStaleAnswer
	}
	if a.Err != nil {
		if ce := s.deps.Logger.Check(zap.DebugLevel, "DNS query failed"); ce != nil {
			ce.Write(zap.String("name", r.Question[0].Name), zap.Error(a.Err))
		}
	}
	room := authdns.RoomTCP(r.Question[0].Qtype)
	capped := false
	if !from.tcp {
		var size int
		size, capped = s.guards.sizeFor(&live.cfg.Guard, opt, from)
		room = authdns.RoomUDP(size, live.cfg.UDPAnswerLimit)
	}
	if a.Stored() {
		room = room.Uncounted()
	}
	var own *dns.OPT
	if opt != nil {
		own = replyOPT(opt, info)
		explainFailure(own, a.Err)
		if e := recurse.SubnetOf(own); e != nil {
			bits := 0
			if networks := live.zone.Networks(); a.ByLocality || networks.AnyAway() {
				bits = networks.Scope(clientOf(opt, from))
			}
			e.SourceScope = scopeOf(e.SourceNetmask, clientOf(opt, from), bits, a.Scoped || a.Sticky)
		}
		room.Size -= dns.Len(own)
	}
	cut, empty := authdns.Fit(r, room)
	if cut {
		s.count.truncated.Add(1)
	}
	if cut && capped {
		s.noteCut(&live.cfg.Guard, from.addr, time.Now())
	}
	// Without the TC flag an empty reply would mean that there are no records.
	r.Truncated = (cut && (live.cfg.EnableTruncate || capped || a.NeedsAll)) || empty
	if own != nil {
		r.Extra = append(r.Extra, own)
	}
	return info == dns.ExtendedErrorCodeStaleAnswer
}

// scopeOf returns the EDNS client subnet scope of an answer (RFC 7871, section 7.2.1). source is the query's source prefix length.
// localityBits is the prefix length that determines the client's locality, or 0 if the answer does not depend on locality. byClient
// means that the answer is specific to the client.
func scopeOf(source uint8, client netip.Addr, localityBits int, byClient bool) uint8 {
	if source > 32 && client.Is4() && localityBits > 0 { // the subnet is an IPv4-mapped IPv6 address
		localityBits += 96
	}
	switch {
	case source == 0:
		return 0
	case byClient:
		return max(source, uint8(localityBits))
	}
	return uint8(localityBits)
}

// fastClientOf returns q's EDNS client subnet address if present, and the sender's address otherwise.
func fastClientOf(q *fastpath.Query, from client) netip.Addr {
	if q.SubnetBits() > 0 {
		return q.Subnet().Addr().Unmap()
	}
	return from.addr.Unmap()
}

// clientOf returns the query's EDNS client subnet address (RFC 7871) if present, and the
// sender's address otherwise.
func clientOf(opt *dns.OPT, from client) netip.Addr {
	if opt != nil {
		if e := recurse.SubnetOf(opt); e != nil && e.SourceNetmask > 0 {
			if a, ok := netip.AddrFromSlice(e.Address); ok {
				return a.Unmap()
			}
		}
	}
	return from.addr.Unmap()
}

// optOf returns m's OPT record, or nil if there is none. It reports false if m has several OPT
// records or one whose owner name is not the root (RFC 6891, section 6.1.1).
func optOf(m *dns.Msg) (opt *dns.OPT, ok bool) {
	for _, rr := range m.Extra {
		o, is := rr.(*dns.OPT)
		if !is {
			continue
		}
		if opt != nil || o.Hdr.Name != "." {
			return nil, false
		}
		opt = o
	}
	return opt, true
}

// replyOPT returns the OPT record for a reply, echoing the client's UDP size and subnet. The
// scope is 0, meaning that the answer is valid for all subnets (RFC 7871, section 7.2.1). A
// nonzero info is added as an Extended DNS Error (RFC 8914).
func replyOPT(opt *dns.OPT, info uint16) *dns.OPT {
	own := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}}
	own.SetUDPSize(max(opt.UDPSize(), authdns.PlainSize))
	for _, o := range opt.Option {
		if e, ok := o.(*dns.EDNS0_SUBNET); ok {
			own.Option = append(own.Option, &dns.EDNS0_SUBNET{
				Code: e.Code, Family: e.Family, SourceNetmask: e.SourceNetmask, Address: e.Address,
			})
			break
		}
	}
	if cookie, _ := cookieOf(opt); len(cookie) > 0 {
		own.Option = append(own.Option, blankCookie())
	}
	if info != 0 {
		own.Option = append(own.Option, &dns.EDNS0_EDE{InfoCode: info})
	}
	return own
}

// questionName returns m's query name, or "" if the question could not be decoded.
func questionName(m *dns.Msg) string {
	if len(m.Question) == 0 {
		return ""
	}
	return m.Question[0].Name
}

// panicked counts a panic recovered while answering a query, and logs at most one panic per
// Limits.LogPanicInterval.
func (s *Server) panicked(query string, v any) {
	s.count.panics.Add(1)
	if !s.panicLog.Allow(s.live.Load().cfg.Limits.LogPanicInterval) {
		return
	}
	s.deps.Logger.Error("bug: a DNS query caused a panic; please report this",
		zap.String("query", query), zap.Any("panic", v), zap.ByteString("stack", debug.Stack()))
}
