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
func (s *Server) verifySecondary(m *dns.Msg, req []byte, from client) (*transfer.Signer, *dns.Msg) {
	t := s.deps.Transfer
	if t == nil {
		return nil, s.refuseTransfer(m, req, from)
	}
	signer, bad := t.Verify(m, req, from.addr)
	if bad {
		return signer, new(dns.Msg).SetRcode(m, dns.RcodeNotAuth)
	}
	if !from.tcp && t.Handles(req) {
		return signer, t.ServeUDP(s.ctx, m, signer, from.addr)
	}
	return signer, s.refuseTransfer(m, req, from)
}

// refuseTransfer returns REFUSED for a request to transfer a user's DNS zone. Such a request gets here only on a client agent or
// over HTTPS, where transfers are not served. It returns nil for any other query.
func (s *Server) refuseTransfer(m *dns.Msg, req []byte, from client) *dns.Msg {
	if !transfer.IsTransfer(req) {
		return nil
	}
	const advice = "only servers transfer DNS zones, over TCP or TLS: ask a server"
	cfg := &s.live.Load().cfg
	ctx, cancel := context.WithTimeout(s.ctx, cfg.Limits.RemoteTimeout)
	defer cancel()
	name, domain := dns.CanonicalName(m.Question[0].Name), dns.CanonicalName(strings.TrimPrefix(cfg.Domain, "."))
	if transfer.ZoneAround(s.deps.Source.Zones(ctx), name, domain) == "" {
		return nil
	}
	if s.transferLog.Allow(time.Minute) {
		s.deps.Logger.Warn("refused a zone transfer; "+advice, zap.String("zone", dnszone.Display(name)), zap.Stringer("to", from.addr))
	}
	r := new(dns.Msg).SetRcode(m, dns.RcodeRefused)
	if opt := m.IsEdns0(); opt != nil {
		reply := replyOPT(opt, 0)
		reply.Option = append(reply.Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeNotSupported, ExtraText: advice})
		r.Extra = []dns.RR{reply}
	}
	return r
}

// packSigned packs and signs a reply. An oversized UDP reply is sent without records and with
// the TC flag set (RFC 8945, section 5.3.1).
func packSigned(r *dns.Msg, signer *transfer.Signer, opt *dns.OPT, from client) ([]byte, error) {
	size := dns.MinMsgSize
	if opt != nil {
		size = max(size, int(opt.UDPSize()))
	}
	if !from.tcp && r.Len()+tsigRoom > size {
		own := r.IsEdns0()
		r.Truncated = true
		r.Answer, r.Ns, r.Extra = nil, nil, nil
		if own != nil {
			r.Extra = []dns.RR{own}
		}
	}
	return signer.Pack(r)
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
