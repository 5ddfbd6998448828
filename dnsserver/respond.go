package dnsserver

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"runtime/debug"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/deadline"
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

// handle answers a message on the slow path, which accepts every kind of query. A query passes four stages: decode, dispatch, answer
// and finish.
func (s *Server) handle(message, out []byte, from client) (resp []byte) {
	// Replies are ignored, because answering them could cause a loop.
	if len(message) < headerLen || binary.BigEndian.Uint16(message[2:])&flagQR != 0 {
		s.count.ignored.Add(1)
		return nil
	}
	from.real = true
	req := &request{wire: message, out: out, from: from, msg: new(dns.Msg)}
	defer func() {
		if v := recover(); v != nil {
			s.panicked(questionName(req.msg), v)
			resp = s.failure(req)
		}
	}()
	req.live = s.current()
	if opcodeOf(message) != dns.OpcodeQuery {
		return s.handleOtherOpcode(req)
	}

	if !s.decode(req) {
		return s.bare(req, dns.RcodeFormatError)
	}
	r, resp, done := s.dispatch(req)
	if done {
		return resp
	}
	stale := false
	if r == nil {
		r, stale = s.answer(req)
	}
	return s.finish(req, r, stale)
}

// opcodeOf returns the opcode of a message, which must contain a complete header.
func opcodeOf(message []byte) int {
	return int(binary.BigEndian.Uint16(message[2:]) >> opcodeShift & opcodeMask)
}

// handleOtherOpcode answers a message that is not a query. The handlers of UPDATE and NOTIFY decode the message themselves.
func (s *Server) handleOtherOpcode(req *request) []byte {
	switch opcodeOf(req.wire) {
	case dns.OpcodeUpdate:
		if resp := s.passUpdate(req); resp != nil {
			return resp
		}
		return s.update(req)
	case dns.OpcodeNotify:
		return s.notify(req)
	}
	return s.bare(req, dns.RcodeNotImplemented)
}

// dispatch hands signed queries and zone transfers to their handlers, and sets req.start and req.signer. If done is true, resp is
// the final result of the query. Otherwise r is a reply that still needs finish, or nil if the query needs an ordinary answer.
func (s *Server) dispatch(req *request) (r *dns.Msg, resp []byte, done bool) {
	if isSigned(req.msg) {
		if resp := s.passThrough(req); resp != nil {
			return nil, resp, true
		}
	}
	req.start = s.timers.start()
	req.signer, r = s.verifySecondary(req)
	if req.signer == nil && r == nil && s.precedesUpdate(req) {
		return nil, s.update(req), true
	}
	return r, nil, false
}

// finish applies the limits of Guard to the reply r, completes its EDNS options, counts it and encodes it. Clients with a valid TSIG
// key are exempt from the limits on unknown names and on the response rate.
func (s *Server) finish(req *request, r *dns.Msg, stale bool) []byte {
	authenticated := req.signer != nil && req.signer.Valid()
	if !authenticated {
		s.refuseUnknown(req, r)
	}
	s.countName(r, stale)
	if req.opt != nil && r.IsEdns0() == nil {
		r.Extra = append(r.Extra, replyOPT(req.opt, 0))
	}
	s.guards.setCookie(req, r)
	var resp []byte
	var err error
	if req.signer != nil {
		resp, err = req.packSigned(r)
	} else {
		s.addNSID(req, r)
		resp, err = req.packPadded(r)
	}
	if err != nil {
		s.deps.Logger.Warn("could not encode a DNS reply; answered SERVFAIL", zap.String("name", req.question().Name), zap.Error(err))
		return s.failure(req)
	}
	s.count.rcode(r.Rcode)
	s.timers.observe(r, req.start, req.from.arrivalOr(req.start))
	if authenticated {
		return resp
	}
	return s.limitRate(req, r, resp)
}

// bare returns a reply without a question, for queries that could not be parsed. It has an OPT
// record if the query has one.
func (s *Server) bare(req *request, rcode int) []byte {
	out := req.out
	if len(out) < headerLen+plainOPT {
		out = make([]byte, headerLen, headerLen+plainOPT)
	}
	out = out[:headerLen]
	clear(out)
	flags := binary.BigEndian.Uint16(req.wire[2:])
	copy(out, req.wire[:2])
	flags = flagQR | flags&(opcodeMask<<opcodeShift|flagRD) | uint16(rcode)
	binary.BigEndian.PutUint16(out[2:], flags)
	s.count.rcode(rcode)
	return appendOPT(out, req.wire)
}

// failure returns a SERVFAIL reply. It echoes the question when possible, because resolvers
// ignore replies that lack one.
func (s *Server) failure(req *request) []byte {
	if len(req.msg.Question) == 1 {
		r := new(dns.Msg)
		r.SetRcode(req.msg, dns.RcodeServerFailure)
		r.Extra = req.onlyOPT(0)
		s.guards.setCookie(req, r)
		if resp, err := r.PackBuffer(req.out); err == nil {
			s.count.rcode(dns.RcodeServerFailure)
			return resp
		}
	}
	return s.bare(req, dns.RcodeServerFailure)
}

// answer returns the reply to a well-formed query, and whether it is stale. It narrows req.live to the client's home datacenter.
func (s *Server) answer(req *request) (r *dns.Msg, stale bool) {
	question := req.question()
	r = &dns.Msg{}
	r.SetReply(req.msg) // copies the ID, question, RD and CD
	r.Compress = !req.live.cfg.DisableCompression
	r.RecursionAvailable = s.recursor.Serves(req.from.addr)
	if req.opt != nil && req.opt.Version() != 0 {
		r.Rcode, r.Extra = dns.RcodeBadVers, req.onlyOPT(0)
		return r, false
	}
	if question.Qclass != dns.ClassINET && question.Qclass != dns.ClassANY {
		chaos := authdns.Chaos{Version: req.live.cfg.Chaos.Version, Hostname: s.identity(req)}
		a := chaos.Answer(question)
		r.Rcode, r.Authoritative, r.Answer = a.Rcode, a.Authoritative, a.Answer
		r.Extra = req.onlyOPT(0)
		return r, false
	}
	version := s.routingVersion(req.live)
	clientAddr := req.clientAddr()
	req.live = req.live.with(req.live.zone.For(clientAddr))
	// The zone applies the shorter QueryTimeout to names in the local datacenter.
	ctx := deadline.After(s.ctx, req.live.cfg.Limits.RemoteTimeout)
	name := req.live.zone.Parse(question.Name)
	if req.from.program && name.Arpa {
		req.live = req.live.with(req.live.zone.ForPrograms())
	}
	a := req.live.zone.AnswerTo(ctx, name, question.Qtype, clientAddr)
	ctx.Cancel()
	s.noteLookup(req.from, &a)
	defer s.noteOutcome(req, name, &a, r)
	if goesUpstream(name, question.Qtype, &a, req.msg.RecursionDesired) && s.mayAsk(a.Via, req.from) {
		return r, s.forward(req, r, name, &a, version)
	}
	if a.Outside && prefersLocal(name, question.Qtype, &a) {
		if own, ok := s.localOnly(req.live, name, question.Qtype); ok {
			a = own
			s.noteLookup(req.from, &a)
		}
	}
	if a.Outside && s.hasServers(a.Via) {
		s.recursor.ReportStranger(req.from.addr)
		r.Rcode, r.Extra = dns.RcodeRefused, req.onlyOPT(dns.ExtendedErrorCodeProhibited)
		return r, false
	}
	if s.recursor.Allows(req.from.addr) || (a.Own != nil && a.Own.Flatten != "") {
		s.complete(req, name, &a)
	}
	r.Rcode, r.Authoritative = a.Rcode, a.Authoritative
	r.Answer, r.Ns, r.Extra = a.Answer, a.Ns, a.Extra
	s.count.steered.add(s.count.steered.labelOf(&a), 1)
	return r, s.fitOwn(req, r, &a)
}

// fitOwn truncates r, which holds the agent's own answer a, to the allowed size and adds its OPT record. It reports whether the
// answer is stale.
func (s *Server) fitOwn(req *request, r *dns.Msg, a *authdns.Reply) (stale bool) {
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
	room, capped := s.room(req)
	if a.Stored() {
		room = room.Uncounted()
	}
	var own *dns.OPT
	if req.opt != nil {
		own = replyOPT(req.opt, info)
		explainFailure(own, a.Err)
		if e := recurse.SubnetOf(own); e != nil {
			bits := 0
			if networks := req.live.zone.Networks(); a.ByLocality || networks.AnyAway() {
				bits = networks.Scope(req.clientAddr())
			}
			e.SourceScope = scopeOf(e.SourceNetmask, req.clientAddr(), bits, a.Scoped || a.Sticky)
		}
		room.Size -= dns.Len(own)
	}
	cut, empty := authdns.Fit(r, room)
	if cut {
		s.countCut(req, capped)
	}
	announceCut := req.live.cfg.EnableTruncate || capped || a.NeedsAll
	// Without the TC flag an empty reply would mean that there are no records.
	r.Truncated = (cut && announceCut) || empty
	if own != nil {
		r.Extra = append(r.Extra, own)
	}
	return info == dns.ExtendedErrorCodeStaleAnswer
}

// countCut counts a reply that lost records. capped means that Guard.MaxUDP had lowered its size.
func (s *Server) countCut(req *request, capped bool) {
	s.count.truncated.Add(1)
	if capped {
		s.noteCut(&req.live.cfg.Guard, req.from.addr, time.Now())
	}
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
