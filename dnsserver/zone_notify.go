package dnsserver

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/limit"
	"consul.internal/internal/logx"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// This file forwards NOTIFY messages (RFC 1996) to the primary datacenter's leader, which runs the transfers of secondary zones.

const (
	// maxNotifies is how many NOTIFY messages an agent forwards at once.
	maxNotifies = 16
	// notifiesPerSecond limits the NOTIFY messages forwarded for one client network. BIND sends 20 per second by default, and
	// retries any that are dropped.
	notifiesPerSecond = 100
)

type notifies struct {
	slots chan struct{}
	log   *logx.Throttle
}

func newNotifies() notifies { return notifies{make(chan struct{}, maxNotifies), new(logx.Throttle)} }

// notify forwards a NOTIFY message to the leader and returns the reply. If the message does not reach the leader, notify returns
// nil: the sender retries when it gets no reply, but not after SERVFAIL.
func (s *Server) notify(req *request) []byte {
	if req.from.onWait != nil {
		req.from.onWait()
	}
	name, ok := dnszone.UnpackNotify(new(dns.Msg), req.wire)
	if listed, _ := s.updatable(req.live).Closest(name); !ok || listed.Name != name {
		return s.bare(req, dns.RcodeNotImplemented)
	}
	budget := s.guards.rates.Key(limit.Network(req.from.addr), fmt.Append(nil, "notify ", req.from.tcp))
	if s.guards.rates.Exceeded(budget, notifiesPerSecond, time.Now()) {
		return nil
	}
	s.guards.rates.Take(budget, notifiesPerSecond, time.Now())
	select {
	case s.notifies.slots <- struct{}{}:
		defer func() { <-s.notifies.slots }()
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, updateTimeout)
	defer cancel()
	reply, err := rpc.Call(ctx, s.deps.Caller, rpc.ZoneNotify, &rpc.ZoneNotifyRequest{Message: bytes.Clone(req.wire), From: req.from.addr})
	if err != nil {
		reply = &rpc.ZoneNotifyReply{Rcode: dns.RcodeServerFailure, Reason: "the primary datacenter has not confirmed it: " + err.Error()}
	}
	if reply.Rcode != dns.RcodeSuccess && s.notifies.log.Allow(time.Minute) {
		s.deps.Logger.Warn("a NOTIFY has had no effect; the zone is checked at its refresh interval",
			zap.String("zone", dnszone.Display(name)), zap.Stringer("from", req.from.addr), zap.String("reason", reply.Reason))
	}
	if reply.Message == nil {
		return nil
	}
	s.count.rcode(reply.Rcode)
	return reply.Message
}
