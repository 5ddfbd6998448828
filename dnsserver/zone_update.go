package dnsserver

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/limit"
	"consul.internal/internal/audit"
	"consul.internal/internal/logx"
	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// This file forwards UPDATE messages (RFC 2136) to the primary datacenter's leader, which has the TSIG keys.

const (
	// maxUpdates is how many updates an agent handles at once.
	maxUpdates = 64
	// badUpdates limits how many bad updates one client network may send per second. An update is bad if it lacks a valid signature
	// or is a replay.
	badUpdates = 20
	// updateTimeout limits the wait for the primary datacenter. It covers an election.
	updateTimeout = 5 * time.Second
	// updateWait is how long to wait for an accepted update to appear in this agent's copy of the zone.
	updateWait = time.Second
	// updateLogInterval is the minimum time between log lines about updates with the same outcome.
	updateLogInterval = 10 * time.Second
)

// updateOutcome is the label of metrics.DNSUpdates.
type updateOutcome string

const (
	updateDone       updateOutcome = "done"
	updateQuery      updateOutcome = "query"
	updateRepeated   updateOutcome = "repeated"
	updateUnmet      updateOutcome = "prerequisite"
	updateRefused    updateOutcome = "refused"
	updateUnverified updateOutcome = "unverified"
	updateLimited    updateOutcome = "limited"
	updateFailed     updateOutcome = "failed"
)

type updates struct {
	slots chan struct{}
	// One throttle per outcome, so that unauthenticated senders cannot suppress log lines about clients with a valid key.
	logs map[updateOutcome]*logx.Throttle
}

func newUpdates() updates {
	return updates{make(chan struct{}, maxUpdates), map[updateOutcome]*logx.Throttle{
		updateRefused: {}, updateUnverified: {}, updateLimited: {}, updateFailed: {},
	}}
}

// updatable returns the zones for which updates are forwarded, or nil.
func (s *Server) updatable(live *live) *dnszone.List {
	ctx, cancel := context.WithTimeout(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer cancel()
	return s.deps.Source.Zones(ctx)
}

// beginsUpdate reports whether the next message of a connection is an update that may be forwarded.
func (s *Server) beginsUpdate(r *bufio.Reader) bool {
	if s.updatable(s.live.Load()) == nil {
		return false
	}
	header, err := r.Peek(headerLen)
	return err == nil && opcodeOf(header) == dns.OpcodeUpdate
}

// precedesUpdate reports whether req is a signed query for the SOA record of a name in a user's zone. nsupdate sends one before an
// update, and refuses a reply without a signature.
func (s *Server) precedesUpdate(req *request) bool {
	if req.msg.IsTsig() == nil || req.question().Qtype != dns.TypeSOA {
		return false
	}
	_, ok := s.updatable(req.live).Closest(catalog.Fold(req.question().Name))
	return ok
}

// update returns the reply to an UPDATE message, or to the signed SOA query that nsupdate sends first. It returns nil if no reply
// is to be sent.
func (s *Server) update(req *request) []byte {
	if req.from.onWait != nil {
		req.from.onWait()
	}
	zones := s.updatable(req.live)
	if zones == nil {
		s.noteUpdate(updateUnverified, nil, req.from, "this agent knows no DNS zone: create one, or let its DNS token read it")
		return s.bare(req, dns.RcodeNotImplemented)
	}
	if zones.Unknown() {
		s.noteUpdate(updateFailed, nil, req.from, "this server is still reading its data; the client should try again")
		return s.bare(req, dns.RcodeServerFailure)
	}
	// Rate-limit UDP and TCP separately, so that forged datagrams cannot lock out TCP clients.
	budget := s.guards.rates.Key(limit.Network(req.from.addr), fmt.Append(nil, "update ", req.from.tcp))
	if s.guards.rates.Exceeded(budget, badUpdates, time.Now()) {
		s.noteUpdate(updateLimited, nil, req.from, "the client's network sends too many updates without a valid signature")
		if !req.from.tcp {
			return nil
		}
		return s.bare(req, dns.RcodeRefused)
	}
	select {
	case s.updates.slots <- struct{}{}:
		defer func() { <-s.updates.slots }()
	default:
		s.noteUpdate(updateLimited, nil, req.from, fmt.Sprintf("%d updates are waiting for the primary datacenter already", maxUpdates))
		return s.bare(req, dns.RcodeServerFailure)
	}
	m, began := new(dns.Msg), time.Now()
	reply, outcome := s.forwardUpdate(m, req.wire, zones)
	if outcome == updateUnverified || outcome == updateRepeated {
		s.guards.rates.Take(budget, badUpdates, time.Now())
	}
	s.noteUpdate(outcome, m, req.from, reply.Reason)
	if outcome != updateUnverified && m.Opcode == dns.OpcodeUpdate { // Audit failed updates too, because they may have taken effect.
		s.auditUpdate(outcome, m, req.from, reply.Rcode, began)
	}
	if reply.Message == nil && len(m.Question) == 1 {
		reply.Message, _ = dnszone.UpdateReply(m, reply.Rcode).PackBuffer(req.out) // nil on error
	}
	if reply.Message == nil {
		return s.bare(req, reply.Rcode)
	}
	s.count.rcode(reply.Rcode)
	return reply.Message
}

// forwardUpdate unpacks req into m and forwards it to the primary datacenter, unless this agent can reject it locally. The reply's
// Message field is nil if this agent generated the reply.
func (s *Server) forwardUpdate(m *dns.Msg, req []byte, zones *dnszone.List) (*rpc.ZoneUpdateReply, updateOutcome) {
	apex, refusal := dnszone.UnpackUpdate(m, req)
	if listed, _ := zones.Closest(apex); refusal == nil && listed.Name != apex && m.Opcode == dns.OpcodeUpdate {
		refusal = &dnszone.UpdateError{Rcode: dns.RcodeNotAuth, Reason: "no such DNS zone exists, or this agent's DNS token may not read it"}
	}
	if refusal != nil {
		return &rpc.ZoneUpdateReply{Rcode: refusal.Rcode, Reason: refusal.Reason}, updateUnverified
	}
	ctx, cancel := context.WithTimeout(s.ctx, updateTimeout)
	defer cancel()
	reply, err := rpc.Call(ctx, s.deps.Caller, rpc.ZoneUpdate, &rpc.ZoneUpdateRequest{Message: bytes.Clone(req)})
	switch {
	case err != nil:
		reason := "the primary datacenter has not confirmed the update: " + err.Error()
		return &rpc.ZoneUpdateReply{Rcode: dns.RcodeServerFailure, Reason: reason}, updateFailed
	case !reply.Verified:
		return reply, updateUnverified
	case reply.Rcode == dns.RcodeSuccess && m.Opcode == dns.OpcodeQuery:
		return reply, updateQuery
	case reply.Rcode == dns.RcodeSuccess:
		s.awaitZone(apex, reply.Index)
	}
	switch {
	case reply.Repeated:
		return reply, updateRepeated
	case reply.Rcode == dns.RcodeSuccess:
		return reply, updateDone
	case reply.Rcode == dns.RcodeServerFailure:
		return reply, updateFailed
	case reply.Rcode == dns.RcodeNameError, reply.Rcode >= dns.RcodeYXDomain && reply.Rcode <= dns.RcodeNXRrset:
		return reply, updateUnmet
	}
	return reply, updateRefused
}

// awaitZone waits up to updateWait for this agent's copy of a zone to reach the given raft index, so that a client can read the
// records that it has just written.
func (s *Server) awaitZone(apex string, index uint64) {
	ctx, cancel := context.WithTimeout(s.ctx, updateWait)
	defer cancel()
	for n := 1; ctx.Err() == nil; n++ {
		if z, _, _ := s.deps.Source.Zone(ctx, apex, apex); z != nil && z.ModifyIndex >= index {
			return
		}
		sleep.For(ctx, sleep.Doubled(n, time.Millisecond, 20*time.Millisecond))
	}
}

// noteUpdate counts and logs the outcome of a DNS update. m may be nil or only partly decoded.
func (s *Server) noteUpdate(outcome updateOutcome, m *dns.Msg, from client, reason string) {
	s.deps.Metrics.Counter(metrics.DNSUpdates, metrics.Label{Name: "outcome", Value: string(outcome)}).Inc()
	fields := []zap.Field{zap.Stringer("from", from.addr), zap.String("outcome", string(outcome)), zap.String("reason", reason)}
	if m != nil && len(m.Question) > 0 {
		fields = append(fields, zap.String("zone", dnszone.Display(catalog.Fold(m.Question[0].Name))))
		if sig := m.IsTsig(); sig != nil {
			fields = append(fields, zap.String("key", dnszone.Display(sig.Hdr.Name)))
		}
	}
	if throttle := s.updates.logs[outcome]; throttle != nil {
		if hidden, ok := throttle.Count(updateLogInterval); ok {
			s.deps.Logger.Warn("refused a DNS update", append(fields, zap.Int("others_since", hidden))...)
			return
		}
	}
	s.deps.Logger.Debug("handled a DNS update", fields...)
}

// auditUpdate writes a signed update to the audit log.
func (s *Server) auditUpdate(outcome updateOutcome, m *dns.Msg, from client, rcode int, began time.Time) {
	if s.deps.Audit == nil {
		return
	}
	display := func(name string) string { return dnszone.Display(catalog.Fold(name)) }
	names := make([]string, len(m.Ns))
	for i, rr := range m.Ns {
		names[i] = display(rr.Header().Name)
	}
	slices.Sort(names)
	s.deps.Audit.Update(audit.Update{
		Began: began, Key: display(m.IsTsig().Hdr.Name), RemoteAddr: netip.AddrPortFrom(from.addr.Unmap(), from.port).String(),
		Zone: display(m.Question[0].Name), Names: slices.Compact(names), Status: dns.RcodeToString[rcode], Outcome: string(outcome),
	})
}
