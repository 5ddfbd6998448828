package dnsserver

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/transfer"
)

// client describes who sent a query and how.
type client struct {
	addr     netip.Addr
	port     uint16 // 0 if unknown
	protocol observe.Protocol
	tcp      bool // over TCP; the address cannot be forged
	// encrypted is set for TLS and HTTPS, where an eavesdropper sees only the reply's length.
	encrypted bool
	// program is set for a program of this machine that asks at the MachinePort.
	program bool
	// real is set for a message from a client, as opposed to an explanation or a status check.
	real bool
	// arrival is when a UDP query for the slow path reached the socket. It is zero for other queries.
	arrival time.Time
	// onWait, if non-nil, is called before the query blocks on the network.
	onWait func()
	trace  *stepTrace // collects the lookups for an explanation; optional
}

// arrivalOr returns the time from which the query's latency counts: its arrival if that is known, and otherwise began.
func (c *client) arrivalOr(began time.Time) time.Time {
	if c.arrival.IsZero() {
		return began
	}
	return c.arrival
}

// request is one message being processed on the slow path. Server.handle creates it, and the stages fill it in.
//
// A request stays on the stack unless a pointer to it is stored. Code that runs in another goroutine copies the fields that it needs.
type request struct {
	wire []byte // the message as received, with a complete header
	out  []byte // the buffer that holds the reply if it fits
	from client
	live *live // loaded once, so that a reload cannot change the configuration halfway through a reply

	// Server.decode sets these fields.
	msg *dns.Msg
	opt *dns.OPT // nil without EDNS

	// Server.dispatch sets these fields.
	start  time.Time        // for the latency metrics
	signer *transfer.Signer // nil unless the reply needs a TSIG record
}

// decode parses a query into req.msg and req.opt, and reports whether it is well-formed. It removes the query's cookie if the client
// is not to get one back.
func (s *Server) decode(req *request) bool {
	if !plausible(req.wire) {
		return false
	}
	var err error
	*req.msg, err = unpackQuery(req.wire)
	if err != nil || len(req.msg.Question) != 1 || req.question().Qclass == 0 {
		return false
	}
	opt, validOPT := optOf(req.msg)
	cookie, validCookie := cookieOf(opt)
	if !validOPT || !validCookie {
		return false
	}
	req.opt = opt
	if len(cookie) > 0 && !s.guards.givesCookie(&req.live.cfg.Guard, len(cookie), req.from.addr) {
		opt.Option = slices.DeleteFunc(opt.Option, isCookie)
	}
	return true
}

// plausible reports whether a query's section counts are valid: one question, optionally followed by an IXFR query's SOA record, an OPT
// record and a TSIG record.
func plausible(query []byte) bool {
	count := func(at int) uint16 { return binary.BigEndian.Uint16(query[at:]) }
	return count(4) == 1 && count(6) <= 1 && count(8) <= 1 && count(10) <= 2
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

// question returns the only question of a decoded request.
func (req *request) question() dns.Question { return req.msg.Question[0] }

// dnssecOK reports whether the query has the DO flag (RFC 3225).
func (req *request) dnssecOK() bool { return req.opt != nil && req.opt.Do() }

// hasOption reports whether the query has an EDNS option that matches.
func (req *request) hasOption(matches func(dns.EDNS0) bool) bool {
	return req.opt != nil && slices.ContainsFunc(req.opt.Option, matches)
}

// clientAddr returns the query's EDNS client subnet address (RFC 7871) if present, and the sender's address otherwise.
func (req *request) clientAddr() netip.Addr {
	if req.opt != nil {
		if e := recurse.SubnetOf(req.opt); e != nil && e.SourceNetmask > 0 {
			if a, ok := netip.AddrFromSlice(e.Address); ok {
				return a.Unmap()
			}
		}
	}
	return req.from.addr.Unmap()
}

// onlyOPT returns an additional section with just the reply's OPT record, or nil for a query without EDNS. A nonzero info is added
// as an Extended DNS Error.
func (req *request) onlyOPT(info uint16) []dns.RR {
	if req.opt == nil {
		return nil
	}
	return []dns.RR{replyOPT(req.opt, info)}
}

// udpSize returns the size of the largest UDP reply that the client accepts.
func (req *request) udpSize() int {
	if req.opt == nil {
		return authdns.PlainSize
	}
	return max(int(req.opt.UDPSize()), authdns.PlainSize)
}

// room returns the space for the reply to req. capped reports whether Guard.MaxUDP lowered the size that the client advertised.
func (s *Server) room(req *request) (room authdns.Room, capped bool) {
	cfg := &req.live.cfg
	switch {
	case req.from.tcp:
		return authdns.RoomTCP(req.question().Qtype), false
	case req.opt == nil:
		return authdns.RoomUDP(0, cfg.UDPAnswerLimit), false
	case s.guards.caps(&cfg.Guard, req.udpSize(), req.from.addr) && s.guards.apply(req):
		return authdns.RoomUDP(cfg.Guard.MaxUDP, cfg.UDPAnswerLimit), true
	}
	return authdns.RoomUDP(req.udpSize(), cfg.UDPAnswerLimit), false
}
