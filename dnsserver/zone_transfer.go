package dnsserver

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/metrics"
	"consul.internal/model/dnszone"
)

// tsigRoom is the approximate size of a TSIG record: two names, a MAC of 64 bytes and the fixed
// fields.
const tsigRoom = 256

// configureTransfers passes the settings for zone transfers on to Deps.Transfer.
func (s *Server) configureTransfers(cfg *Config) error {
	if s.deps.Transfer == nil {
		return nil
	}
	t := cfg.Transfer
	t.From = nil
	for _, a := range cfg.Addrs {
		if at, err := netip.ParseAddrPort(a); err == nil && !slices.Contains(cfg.Shared(), at.Addr()) {
			t.From = append(t.From, at.Addr())
		}
	}
	return s.deps.Transfer.Configure(t, cfg.options())
}

// serveTransfer answers an AXFR or IXFR query over TCP. It reports false for any other query, or
// if the transfer is disabled. After an error the connection is unusable.
func (s *Server) serveTransfer(c net.Conn, query []byte, from client) (done bool, err error) {
	t := s.deps.Transfer
	if t == nil || !t.Handles(query) {
		return false, nil
	}
	defer func() { // the calling goroutine does not recover from panics
		if v := recover(); v != nil {
			s.panicked("a zone transfer", v)
			done, err = true, errors.New("bug: a zone transfer caused a panic, which the log shows; please report it")
		}
	}()
	return true, t.Serve(s.ctx, c, query, from.addr)
}

// verifySecondary handles the messages specific to secondaries: signed queries and IXFR over
// UDP. If it returns a nil reply, the caller answers the query normally. Either way, the reply
// must be signed with the returned Signer, if any.
func (s *Server) verifySecondary(req *request) (*transfer.Signer, *dns.Msg) {
	t := s.deps.Transfer
	if t == nil {
		return nil, s.refuseTransfer(req)
	}
	signer, bad := t.Verify(req.msg, req.wire, req.from.addr)
	if bad {
		return signer, new(dns.Msg).SetRcode(req.msg, dns.RcodeNotAuth)
	}
	if !req.from.tcp && t.Handles(req.wire) {
		return signer, t.ServeUDP(s.ctx, req.msg, signer, req.from.addr)
	}
	return signer, s.refuseTransfer(req)
}

// refuseTransfer returns REFUSED for a request to transfer a user's DNS zone. Such a request gets here only on a client agent or
// over HTTPS, where transfers are not served. It returns nil for any other query.
func (s *Server) refuseTransfer(req *request) *dns.Msg {
	if !transfer.IsTransfer(req.wire) {
		return nil
	}
	const advice = "only servers transfer DNS zones, over TCP or TLS: ask a server"
	cfg := &req.live.cfg
	ctx, cancel := context.WithTimeout(s.ctx, cfg.Limits.RemoteTimeout)
	defer cancel()
	name, domain := dns.CanonicalName(req.question().Name), dns.CanonicalName(strings.TrimPrefix(cfg.Domain, "."))
	if transfer.ZoneAround(s.deps.Source.Zones(ctx), name, domain) == "" {
		return nil
	}
	if s.transferLog.Allow(time.Minute) {
		s.deps.Logger.Warn("refused a zone transfer; "+advice, zap.String("zone", dnszone.Display(name)), zap.Stringer("to", req.from.addr))
	}
	r := new(dns.Msg).SetRcode(req.msg, dns.RcodeRefused)
	if req.opt != nil {
		reply := replyOPT(req.opt, 0)
		reply.Option = append(reply.Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeNotSupported, ExtraText: advice})
		r.Extra = []dns.RR{reply}
	}
	return r
}

// packSigned packs and signs a reply. An oversized UDP reply is sent without records and with
// the TC flag set (RFC 8945, section 5.3.1).
func (req *request) packSigned(r *dns.Msg) ([]byte, error) {
	if !req.from.tcp && r.Len()+tsigRoom > req.udpSize() {
		own := r.IsEdns0()
		r.Truncated = true
		r.Answer, r.Ns, r.Extra = nil, nil, nil
		if own != nil {
			r.Extra = []dns.RR{own}
		}
	}
	return req.signer.Pack(r)
}

func countTransfers(r *metrics.Registry, c transfer.Counts) {
	for outcome, n := range map[string]uint64{
		"full": c.Full, "incremental": c.Incremental, "refused": c.Refused,
		"broken": c.Broken, "told": c.Notified, "untold": c.NotifyFailed,
	} {
		if n > 0 {
			r.Counter(metrics.DNSTransfers, metrics.Label{Name: "outcome", Value: outcome}).Reach(n)
		}
	}
}
