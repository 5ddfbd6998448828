package dnsserver

import (
	"context"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/dnszone"
)

// This file passes signed messages through to the servers of forwarded zones and delegations, because only those servers can verify
// the signatures.

// isSigned reports whether a message has a TSIG or SIG(0) record, or negotiates a key (RFC 2930).
func isSigned(m *dns.Msg) bool {
	if m.Question[0].Qtype == dns.TypeTKEY || m.IsTsig() != nil {
		return true
	}
	return len(m.Extra) > 0 && m.Extra[len(m.Extra)-1].Header().Rrtype == dns.TypeSIG
}

// forwardsZones reports whether any forwarded zone exists and the client is allowed to use recursion.
func (s *Server) forwardsZones(from client) bool {
	live := s.live.Load()
	ctx, cancel := context.WithTimeout(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer cancel()
	return s.recursor.Allows(from.addr) && len(live.zone.Forwarded(ctx)) > 0
}

// passUpdate passes an UPDATE message through to the servers of its zone, and returns the reply. It returns nil if the zone is
// neither forwarded nor delegated.
func (s *Server) passUpdate(req *request) []byte {
	name, _, err := dns.UnpackDomainName(req.wire, headerLen)
	if err != nil {
		return nil
	}
	if via, _ := s.elsewhere(req.live, name, dns.TypeSOA); via.Zone == "" {
		return nil
	}
	update := *req
	update.msg = new(dns.Msg)
	if update.msg.Unpack(req.wire) != nil || len(update.msg.Question) != 1 {
		return s.bare(req, dns.RcodeFormatError)
	}
	return s.passThrough(&update)
}

// passThrough sends an update or a signed query to the upstream servers of its zone, and returns the reply. It returns nil if the
// name is not in a forwarded zone or a delegation.
func (s *Server) passThrough(req *request) []byte {
	m, question := req.msg, req.question()
	if question.Qtype == dns.TypeAXFR || question.Qtype == dns.TypeIXFR {
		return nil
	}
	x := s.resolving(req)
	a := x.local(s.ctx, req.live.zone.Parse(question.Name), dns.TypeSOA)
	delegated := a.Own != nil && a.Own.Referral
	servedElsewhere := a.Via.Zone != "" && (a.Outside || delegated)
	wantsReferral := delegated && m.Opcode == dns.OpcodeQuery && !m.RecursionDesired
	if !servedElsewhere || wantsReferral {
		return nil
	}
	rcode, reason := dns.RcodeRefused, "the client is not in recursion_allow"
	switch {
	case !s.recursor.Allows(req.from.addr):
	case !isSigned(m):
		reason = "the update has no signature, and the zone's servers would take it for one of this agent: sign it, or send it to them"
	default:
		reply, err := s.recursor.PassThrough(s.ctx, x.route(s.ctx, &a), req.from.addr, req.wire, req.from.tcp)
		if err == nil {
			s.count.rcode(int(reply[3] & rcodeMask))
			return reply
		}
		rcode, reason = dns.RcodeServerFailure, err.Error()
	}
	s.logPassThrough(a.Via, req.from, reason)
	if reply, err := new(dns.Msg).SetRcode(m, rcode).PackBuffer(req.out); err == nil {
		s.count.rcode(rcode)
		return reply
	}
	return s.bare(req, rcode)
}

func (s *Server) logPassThrough(via authdns.Via, from client, reason string) {
	if hidden, ok := s.passThroughLog.Count(time.Minute); ok {
		s.deps.Logger.Warn("did not pass a DNS update or a signed query on to the servers of its zone", zap.String("zone", dnszone.Display(via.Zone)),
			zap.Stringer("from", from.addr), zap.String("reason", reason), zap.Int("others_since", hidden))
	}
}
