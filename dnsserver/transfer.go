package dnsserver

import (
	"errors"
	"net"
	"net/netip"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/metrics"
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
		if at, err := netip.ParseAddrPort(a); err == nil {
			t.From = append(t.From, at.Addr())
		}
	}
	return s.deps.Transfer.Configure(t, cfg.options())
}

// serveTransfer answers an AXFR or IXFR query over TCP. It reports false for any other query, or
// if transfers are disabled. After an error the connection is unusable.
func (s *Server) serveTransfer(c net.Conn, query []byte, from client) (done bool, err error) {
	t := s.deps.Transfer
	if t == nil || !transfer.IsTransfer(query) || !t.On() {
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
	if t == nil || !t.On() {
		return nil, nil
	}
	signer, bad := t.Verify(m, req, from.addr)
	if bad {
		return signer, new(dns.Msg).SetRcode(m, dns.RcodeNotAuth)
	}
	if transfer.IsTransfer(req) && !from.tcp {
		return signer, t.ServeUDP(s.ctx, m, signer, from.addr)
	}
	return signer, nil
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
