package dnsserver

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/zone"
	"consul.internal/model/catalog"
)

// client describes who sent a query and how.
type client struct {
	addr     netip.Addr
	port     uint16 // 0 if unknown
	protocol observe.Protocol
	tcp      bool // over TCP; the address cannot be forged
	// encrypted is set for TLS and HTTPS, where an eavesdropper sees only the reply's length.
	encrypted bool
	// onWait, if non-nil, is called before the query blocks on the network.
	onWait func()
}

const (
	// maxExternal limits the records taken from recursors for a non-EDNS (512-byte) answer. CNAMEs
	// count towards the limit, but one address is always allowed after them.
	maxExternal = 5
	// maxTargets is the maximum number of SRV targets resolved for one answer. It bounds the
	// upstream queries that a single client query can trigger.
	maxTargets = 16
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

// unknownAddress reports whether recursors may answer a name below arpa: it is in no user's zone, and not known to be in the
// catalog. Most addresses are not, and must resolve without the servers.
func unknownAddress(name zone.Name, a *zone.Reply) bool {
	if _, own := errors.AsType[*zone.ZoneError](a.Err); own || a.Own != nil || zone.MayExist(a.Err) {
		return false
	}
	return name.Arpa && (a.Rcode == dns.RcodeNameError || a.Err != nil || name.Kind == zone.Empty)
}

// queryTo returns the query that is sent to recursors.
func queryTo(q dns.Question, m *dns.Msg, opt *dns.OPT, from client) recurse.Query {
	out := recurse.Query{Question: q, RD: m.RecursionDesired, CD: m.CheckingDisabled, TCP: from.tcp, Client: from.addr, OnWait: from.onWait}
	if opt != nil {
		out.DO = opt.Do()
		out.Subnet = subnetOf(opt)
	}
	return out
}

func subnetOf(opt *dns.OPT) *dns.EDNS0_SUBNET {
	for _, o := range opt.Option {
		if e, ok := o.(*dns.EDNS0_SUBNET); ok {
			return e
		}
	}
	return nil
}

// unforwardable reports whether qtype is a meta or zone-transfer type that cannot be forwarded.
func unforwardable(qtype uint16) bool {
	switch qtype {
	case dns.TypeNone, dns.TypeOPT, dns.TypeTKEY, dns.TypeTSIG, dns.TypeIXFR, dns.TypeAXFR:
		return true
	}
	return false
}

// forward sends the query m to the recursors and fills in the reply r from their answer. It reports whether that is stale.
func (s *Server) forward(r, m *dns.Msg, opt *dns.OPT, version routingVersion, from client) (stale bool) {
	if unforwardable(m.Question[0].Qtype) {
		r.Rcode = dns.RcodeNotImplemented
		if opt != nil {
			r.Extra = []dns.RR{replyOPT(opt, 0)}
		}
		return false
	}
	a := s.recursor.Ask(s.ctx, queryTo(m.Question[0], m, opt, from))
	if a.Msg == nil {
		r.Rcode = dns.RcodeServerFailure
		if opt != nil {
			own := replyOPT(opt, a.Info)
			own.Option = append(own.Option, a.EDE...)
			r.Extra = []dns.RR{own}
		}
		if ce := s.deps.Logger.Check(zap.DebugLevel, "the recursors gave no answer"); ce != nil {
			ce.Write(zap.String("name", m.Question[0].Name), zap.Error(a.Err))
		}
		return false
	}
	version.approve(&a)
	// Pass the upstream's response code and flags through to the client.
	r.Rcode = a.Msg.Rcode
	r.Authoritative, r.RecursionAvailable = a.Msg.Authoritative, a.Msg.RecursionAvailable
	r.AuthenticatedData = a.Msg.AuthenticatedData && (m.AuthenticatedData || opt != nil && opt.Do())
	r.Answer, r.Ns, r.Extra = a.Msg.Answer, a.Msg.Ns, a.Msg.Extra
	if a.Truncated && !from.tcp && opt == nil {
		// The client retries over TCP, and the answer is cached by then.
		r.Answer, r.Ns, r.Extra, r.Truncated = nil, nil, nil, true
		return a.Stale
	}
	s.fitForwarded(r, &a, opt, from)
	return a.Stale
}

// fitForwarded truncates a forwarded answer to the size that the client accepts. Dropping
// records always sets the TC flag, because a partial answer would be wrong.
func (s *Server) fitForwarded(r *dns.Msg, a *recurse.Answer, opt *dns.OPT, from client) {
	room := zone.RoomTCP(r.Question[0].Qtype)
	guard, capped := &s.live.Load().cfg.Guard, false
	if !from.tcp {
		var size int
		size, capped = s.guards.sizeFor(guard, opt, from)
		room = zone.RoomUDP(max(size, zone.PlainSize), 0)
	}
	room.Answers, room.Plain = zone.RoomTCP(dns.TypeA).Answers, false // the upstream chose the number of answers
	var own *dns.OPT
	if opt != nil {
		own = forwardedOPT(opt, a)
		room.Size -= dns.Len(own)
	}
	compress := r.Compress
	r.Compress = true // the upstream compressed the answer, which may not fit otherwise
	cut, empty := zone.Fit(r, room)
	r.Compress = compress || cut || r.Len() > room.Size
	if cut {
		s.count.truncated.Add(1)
	}
	if cut && capped {
		s.noteCut(guard, from.addr, time.Now())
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
	own.SetUDPSize(max(a.OPT.UDPSize(), zone.PlainSize))
	if a.OPT.Do() {
		own.SetDo()
	}
	if e := subnetOf(a.OPT); e != nil && subnetOf(opt) != nil {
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

// refuse turns r into a REFUSED reply, for clients that may not use the recursors.
func refuse(r *dns.Msg, opt *dns.OPT) {
	r.Rcode = dns.RcodeRefused
	if opt != nil {
		r.Extra = []dns.RR{replyOPT(opt, dns.ExtendedErrorCodeProhibited)}
	}
}

// resolveAliases asks the recursors for the out-of-zone CNAME and SRV targets in r and adds the
// results. It gives up after Limits.RemoteTimeout, leaving the client to resolve the targets.
func (s *Server) resolveAliases(r, m *dns.Msg, name zone.Name, opt *dns.OPT, live *live, from client) {
	if r.Rcode != dns.RcodeSuccess || len(r.Answer) == 0 {
		return
	}
	limit := maxExternal
	if opt != nil {
		limit = zone.RoomTCP(dns.TypeA).Answers
	}
	ctx, cancel := context.WithTimeout(s.ctx, live.cfg.Limits.RemoteTimeout)
	defer cancel()
	lookup := func(target string, qtype uint16) []dns.RR {
		if live.zone.Owns(ctx, live.zone.Parse(target)) {
			return nil
		}
		q := queryTo(dns.Question{Name: target, Qtype: qtype, Qclass: dns.ClassINET}, m, nil, from)
		q.RD = true // this lookup is the server's own, so always request recursion
		a := s.recursor.Ask(ctx, q)
		if a.Msg == nil || a.Msg.Rcode != dns.RcodeSuccess {
			return nil
		}
		rrs := aliasChain(a.Msg.Answer, target, qtype)
		return rrs[:min(len(rrs), max(limit, zone.CountAliases(rrs)+1))]
	}
	qtype := r.Question[0].Qtype
	switch qtype {
	case dns.TypeA, dns.TypeAAAA, dns.TypeANY:
		if qtype == dns.TypeANY {
			qtype = dns.TypeA // as recorded from Consul 1.21: ANY returns IPv4 addresses
		}
		at, target := lastAlias(r.Answer, r.Question[0].Name)
		if target == "" || live.zone.Parse(target).Kind != zone.Outside {
			return
		}
		found := lookup(target, qtype)
		if name.Kind != zone.Node { // all records in a service answer use the service's TTL
			setTTL(found, r.Answer[at].Header().Ttl)
		}
		r.Answer = slices.Insert(r.Answer, at+1, found...)
	case dns.TypeSRV:
		r.Extra = append(r.Extra, s.resolveTargets(r, live, lookup)...)
	}
}

// resolveTargets looks up the targets of SRV records that have no address in the answer.
func (s *Server) resolveTargets(r *dns.Msg, live *live, lookup func(string, uint16) []dns.RR) []dns.RR {
	var targets []string
	seen := map[string]bool{}
	for _, rr := range r.Answer {
		srv, ok := rr.(*dns.SRV)
		if !ok || len(targets) == maxTargets {
			continue
		}
		_, end := lastAlias(r.Extra, srv.Target)
		if end == "" && !hasRecords(r.Extra, srv.Target) {
			end = srv.Target
		}
		if end == "" || seen[catalog.Fold(end)] || live.zone.Parse(end).Kind != zone.Outside {
			continue
		}
		seen[catalog.Fold(end)] = true
		targets = append(targets, end)
	}
	found := make([][]dns.RR, len(targets))
	var wg sync.WaitGroup
	for i, target := range targets {
		wg.Go(func() {
			defer func() { // the query goroutine's recover does not cover this goroutine
				if v := recover(); v != nil {
					s.panicked(target, v)
				}
			}()
			found[i] = lookup(target, dns.TypeA)
		})
	}
	wg.Wait()
	var out []dns.RR
	for _, rrs := range found {
		setTTL(rrs, r.Answer[0].Header().Ttl)
		for _, rr := range rrs {
			if !slices.ContainsFunc(out, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) }) {
				out = append(out, rr)
			}
		}
	}
	return out
}

func hasRecords(rrs []dns.RR, name string) bool {
	return slices.ContainsFunc(rrs, func(rr dns.RR) bool {
		t := rr.Header().Rrtype
		return t != dns.TypeTXT && catalog.EqualFold(rr.Header().Name, name)
	})
}

// lastAlias follows the CNAME chain in rrs that starts at name, and returns the index and target
// of the last CNAME. The target is "" if there is no CNAME or rrs already resolves the target.
func lastAlias(rrs []dns.RR, name string) (at int, target string) {
	for range rrs { // bound the iterations in case of a CNAME loop
		i := slices.IndexFunc(rrs, func(rr dns.RR) bool {
			return rr.Header().Rrtype == dns.TypeCNAME && catalog.EqualFold(rr.Header().Name, name)
		})
		if i < 0 {
			break
		}
		at, target = i, rrs[i].(*dns.CNAME).Target
		name = target
	}
	if target == "" || hasRecords(rrs, target) {
		return at, ""
	}
	return at, target
}

// aliasChain returns the CNAME chain that starts at name and the qtype records it leads to,
// without duplicates.
func aliasChain(rrs []dns.RR, name string, qtype uint16) []dns.RR {
	wanted := map[string]bool{catalog.Fold(name): true}
	var out []dns.RR
	for _, rr := range rrs {
		h := rr.Header()
		if !wanted[catalog.Fold(h.Name)] || h.Rrtype != qtype && h.Rrtype != dns.TypeCNAME ||
			slices.ContainsFunc(out, func(o dns.RR) bool { return dns.IsDuplicate(o, rr) }) {
			continue
		}
		if c, ok := rr.(*dns.CNAME); ok {
			wanted[catalog.Fold(c.Target)] = true
		}
		out = append(out, rr)
	}
	return out
}

func setTTL(rrs []dns.RR, ttl uint32) {
	for _, rr := range rrs {
		rr.Header().Ttl = ttl
	}
}
