package transfer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/dnszone"
)

const (
	headerLen = 12
	// messageSize is the approximate size of a message before compression. Compression pointers
	// reach names in the first 16 KiB only.
	messageSize = 16 << 10
	maxBatch    = dns.MaxMsgSize - 2<<10 // leaves room for the question and the signature
	lengthLen   = 2                      // length field before each message over TCP
)

// IsTransfer reports whether a message is an AXFR or IXFR query.
func IsTransfer(wire []byte) bool {
	if len(wire) < headerLen || wire[2]&0xF8 != 0 || binary.BigEndian.Uint16(wire[4:]) != 1 {
		return false // not a query
	}
	at := headerLen
	for at < len(wire) && wire[at] != 0 {
		if wire[at] > 63 {
			return false
		}
		at += 1 + int(wire[at])
	}
	if at+5 > len(wire) {
		return false
	}
	qtype := binary.BigEndian.Uint16(wire[at+1:])
	return qtype == dns.TypeAXFR || qtype == dns.TypeIXFR
}

// On reports whether transfers of the agent's domain are enabled.
func (s *Server) On() bool {
	cfg := s.config()
	return cfg.On()
}

// Handles reports whether a message is a transfer query for Serve or ServeUDP. If transfers of the agent's domain are disabled, it
// accepts only names that may be in a user-defined zone.
func (s *Server) Handles(wire []byte) bool {
	if !IsTransfer(wire) {
		return false
	}
	name, _, _ := dns.UnpackDomainName(wire, headerLen) // "" on error
	return s.On() || s.deps.Zones.Zones(s.ctx).Unknown() || s.zoneAround(dns.CanonicalName(name)) != ""
}

// content is a zone at one serial number.
type content interface {
	start() *dns.SOA
	// send writes the transfer, and reports whether it was incremental.
	send(out *stream) (incremental bool, err error)
}

// admit checks whether the client may transfer the zone in q. It returns RcodeSuccess or the response code of the refusal. If the
// transfer of a user-defined zone is allowed, it also returns that zone.
func (s *Server) admit(q dns.Question, signer *Signer, from netip.Addr) (*dnszone.Zone, int) {
	name := dns.CanonicalName(q.Name)
	if s.deps.Zones.Zones(s.ctx).Unknown() {
		return nil, dns.RcodeServerFailure
	}
	if apex := s.zoneAround(name); apex != "" {
		return s.admitToZone(apex, name, signer, from)
	}
	if (signer != nil && signer.configured) || s.config().allows(from) {
		return nil, dns.RcodeSuccess
	}
	s.refuse(from, errors.New(
		"the secondary's address is not in dns_config.transfer.allow, and its query is not signed with a key of that block: "+
			"add the address, or configure a key on both sides"))
	return nil, dns.RcodeRefused
}

// find returns the zone content for a query that admit has accepted, and the permissions that apply to it. On failure it returns
// nil and the response code. z is the zone that admit returned.
func (s *Server) find(ctx context.Context, q dns.Question, z *dnszone.Zone, wait time.Duration) (content, *rights, int) {
	if q.Qclass != dns.ClassINET {
		return nil, nil, dns.RcodeNotAuth
	}
	if z != nil {
		return s.offer(z)
	}
	switch v := s.current(ctx, wait); {
	case v == nil:
		return nil, nil, dns.RcodeServerFailure
	case dns.CanonicalName(q.Name) != v.names.domain:
		return nil, nil, dns.RcodeNotAuth
	default:
		return v, v.rights, dns.RcodeSuccess
	}
}

// Serve answers an AXFR or IXFR query received over TCP. If it returns an error, the caller
// must close the connection.
func (s *Server) Serve(ctx context.Context, c net.Conn, wire []byte, from netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.total)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	var m dns.Msg
	if m.Unpack(wire) != nil || len(m.Question) != 1 {
		return errors.New("the query for a zone transfer is malformed: check the secondary DNS server that sent it")
	}
	signer, err := s.verify(&m, wire)
	out := &stream{ctx: ctx, conn: c, query: &m, signer: signer, limit: s.limits.message}
	if err != nil {
		s.refuse(from, err)
		return out.fail(dns.RcodeNotAuth)
	}
	z, rcode := s.admit(m.Question[0], signer, from)
	if rcode != dns.RcodeSuccess {
		return out.fail(rcode)
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-time.After(s.limits.queueTime):
		return out.fail(dns.RcodeServerFailure)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	v, visible, rcode := s.find(ctx, m.Question[0], z, s.limits.catchUp)
	if v == nil {
		return out.fail(rcode)
	}
	held, done := visible.context(ctx)
	defer done()
	defer context.AfterFunc(held, func() { _ = c.SetDeadline(time.Now()) })()
	out.ctx = held
	if z != nil {
		s.noteTransfer(z, from)
	}
	incremental, err := v.send(out)
	log := s.deps.Logger.With(zap.String("zone", dnszone.Display(v.start().Hdr.Name)), zap.Stringer("to", from),
		zap.Uint32("serial", v.start().Serial), zap.Int("records", out.records))
	switch {
	case err != nil:
		s.count.broken.Add(1)
		log.Warn("a zone transfer to a secondary DNS server failed before its end; the secondary must request it again", zap.Error(err))
	case incremental:
		s.count.incremental.Add(1)
		log.Debug("sent the changes of the DNS zone to a secondary")
	default:
		s.count.full.Add(1)
		log.Info("transferred the whole DNS zone to a secondary")
	}
	return err
}

// ServeUDP answers a transfer query received over UDP. The reply contains only the SOA record;
// a secondary with an older serial retries over TCP (RFC 1995, section 2).
func (s *Server) ServeUDP(ctx context.Context, m *dns.Msg, signer *Signer, from netip.Addr) *dns.Msg {
	r := new(dns.Msg)
	r.SetReply(m)
	q := m.Question[0]
	z, rcode := s.admit(q, signer, from)
	if r.Rcode = rcode; rcode != dns.RcodeSuccess {
		return r
	}
	if q.Qtype == dns.TypeAXFR { // requires TCP (RFC 5936, section 4.2)
		r.Rcode = dns.RcodeNotImplemented
		return r
	}
	v, _, rcode := s.find(ctx, q, z, s.limits.catchUpUDP)
	if r.Rcode = rcode; v != nil {
		r.Authoritative, r.Answer = true, []dns.RR{v.start()}
	}
	return r
}

func (v *version) start() *dns.SOA { return v.soa }

func (v *version) send(out *stream) (incremental bool, err error) {
	old, asked := serialOf(out.query)
	if asked && int32(v.soa.Serial-old) <= 0 { // RFC 1982: the secondary is up to date, or got a newer serial from another server
		return true, errors.Join(out.add(v.soa), out.flush())
	}
	if asked {
		// Reconstruct the 64-bit index from the secondary's 32-bit serial.
		removed, added, ok := v.journal.since(v.serial - uint64(v.soa.Serial-old))
		if ok && len(removed)+len(added) < v.records {
			return true, v.sendChanges(out, old, removed, added)
		}
	}
	return false, v.sendAll(out)
}

// serialOf returns the client's serial in an IXFR query.
func serialOf(m *dns.Msg) (uint32, bool) {
	if m.Question[0].Qtype != dns.TypeIXFR {
		return 0, false
	}
	for _, rr := range m.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			return soa.Serial, true
		}
	}
	return 0, false
}

func (v *version) sendAll(out *stream) error {
	if err := out.add(v.soa); err != nil {
		return err
	}
	for k, r := range v.blocks.all() {
		if err := v.put(out, k, r); err != nil {
			return err
		}
	}
	if err := out.add(v.soa); err != nil {
		return err
	}
	return out.flush()
}

// sendChanges sends the combined changes as one step (RFC 1995, section 5).
func (v *version) sendChanges(out *stream, old uint32, removed, added []change) error {
	before := *v.soa
	before.Serial = old
	steps := []struct {
		soa     *dns.SOA
		changes []change
	}{{v.soa, nil}, {&before, removed}, {v.soa, added}, {v.soa, nil}}
	for _, step := range steps {
		if err := out.add(step.soa); err != nil {
			return err
		}
		for _, c := range step.changes {
			if err := v.put(out, c.kind, c.rec); err != nil {
				return err
			}
		}
	}
	return out.flush()
}

// put sends r once under each of its owner names.
func (v *version) put(out *stream, k kind, r record) (err error) {
	v.names.each(k, r, func(rr dns.RR) bool {
		err = out.add(rr)
		return err == nil
	})
	return err
}

// stream writes the messages of a transfer.
type stream struct {
	ctx     context.Context
	conn    net.Conn
	query   *dns.Msg
	signer  *Signer
	limit   time.Duration
	batch   []dns.RR
	size    int
	sent    bool // the first message has been sent
	records int
}

func (s *stream) add(rr dns.RR) error {
	size := dns.Len(rr)
	if s.size > 0 && s.size+size > maxBatch {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.batch = append(s.batch, rr)
	s.size += size
	s.records++
	if s.size < messageSize {
		return nil
	}
	return s.flush()
}

func (s *stream) flush() error {
	if len(s.batch) == 0 {
		return nil
	}
	m := new(dns.Msg)
	m.SetReply(s.query)
	m.RecursionDesired, m.CheckingDisabled = false, false
	m.Authoritative, m.Compress = true, true
	m.Answer = s.batch
	if s.sent {
		m.Question = nil // RFC 5936, section 2.2.2
	}
	s.batch, s.size = nil, 0
	return s.write(m)
}

func (s *stream) fail(rcode int) error {
	m := new(dns.Msg)
	m.SetRcode(s.query, rcode)
	return s.write(m)
}

func (s *stream) write(m *dns.Msg) error {
	if opt := s.query.IsEdns0(); opt != nil && !s.sent {
		m.SetEdns0(max(opt.UDPSize(), dns.MinMsgSize), false)
	}
	s.sent = true
	body, err := s.signer.Pack(m)
	if err != nil {
		return err
	}
	if len(body) > dns.MaxMsgSize {
		return fmt.Errorf("the zone transfer contains a record of more than %d bytes, which does not fit into a DNS message",
			dns.MaxMsgSize)
	}
	out := make([]byte, lengthLen, lengthLen+len(body))
	binary.BigEndian.PutUint16(out, uint16(len(body)))
	if err := s.conn.SetWriteDeadline(time.Now().Add(s.limit)); err != nil {
		return err
	}
	if s.ctx.Err() != nil { // SetWriteDeadline may have overwritten the deadline set on cancellation
		return context.Cause(s.ctx)
	}
	_, err = s.conn.Write(append(out, body...))
	return err
}
