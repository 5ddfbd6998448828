package zoneops

import (
	"context"
	"crypto/sha256"
	"errors"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"
	"github.com/miekg/dns"

	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// receiptMargin is how many seconds the receipt of a DNS UPDATE is kept after the message's signature expires. Receipts prevent
// replays, and the next leader's clock may be behind.
const receiptMargin = 60

// update serves rpc.ZoneUpdate. It reports a refused update through the reply's Rcode, and returns errors for failures that a retry
// may fix.
func (s *Ops) update(ctx context.Context, in *rpc.ZoneUpdateRequest) (*rpc.ZoneUpdateReply, error) {
	if len(in.Message) > dns.MaxMsgSize {
		return nil, fault.Newf(fault.Invalid, "a DNS message cannot have %d bytes", len(in.Message))
	}
	m := new(dns.Msg)
	zone, refusal := dnszone.UnpackUpdate(m, in.Message)
	if refusal != nil {
		return &rpc.ZoneUpdateReply{Rcode: refusal.Rcode, Reason: refusal.Reason}, nil
	}
	// Verify the signature before taking any lock. A forged message then costs only one read on the leader, and delays no write.
	var key *dnszone.TSIGKey
	err := s.Watch(ctx, &rpc.ReadOptions{Target: in.Target}, new(rpc.ReadMeta), func(memdb.WatchSet) (uint64, error) {
		key = s.Store.State().TSIGKey(catalog.Fold(m.IsTsig().Hdr.Name))
		return 0, nil
	})
	if err != nil {
		return nil, err
	}
	out, reply := new(rpc.ZoneUpdateReply), dnszone.UpdateReply(m, dns.RcodeSuccess)
	signer, err := transfer.VerifyUpdate(m, in.Message, key)
	if err != nil {
		out.Rcode, out.Reason = dns.RcodeNotAuth, err.Error()
	} else if m.Opcode == dns.OpcodeQuery {
		out = s.nameZone(reply, zone, key)
	} else if out, err = s.updateOnce(ctx, m, zone, key); err != nil {
		return nil, err
	}
	reply.Rcode = out.Rcode
	out.Message, err = signer.Pack(reply)
	return out, err
}

// nameZone answers a signed SOA query. It adds the SOA record of the zone that contains name to reply, or refuses if key does not
// cover that zone.
func (s *Ops) nameZone(reply *dns.Msg, name string, key *dnszone.TSIGKey) *rpc.ZoneUpdateReply {
	apex, z := s.zoneFor("", name)
	if z == nil || z.Empty() {
		apex = ""
	}
	if err := key.RefuseZone(apex); err != nil {
		return &rpc.ZoneUpdateReply{Verified: true, Rcode: dns.RcodeRefused, Reason: err.Error()}
	}
	soa := z.RRs(z.Get(dnszone.Key{Name: z.Name, Type: dnszone.SOA}), z.Name)
	if reply.Authoritative, reply.Compress = true, true; name == z.Name {
		reply.Answer = soa
	} else {
		reply.Ns, soa[0].Header().Ttl = soa, 0
	}
	return &rpc.ZoneUpdateReply{Verified: true}
}

// updateOnce applies a verified DNS UPDATE, unless a stored receipt shows that the message was already processed. It writes the
// receipt and the changes atomically.
func (s *Ops) updateOnce(ctx context.Context, m *dns.Msg, zone string, key *dnszone.TSIGKey) (*rpc.ZoneUpdateReply, error) {
	unlockZone, err := s.lockZone(ctx, zone) // an update must not overtake a write that is being computed
	if err != nil {
		return nil, err
	}
	defer unlockZone()
	unlock, err := s.LockZones(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	st, sig := s.Store.State(), m.IsTsig()
	id := sha256.Sum256([]byte(strings.ToLower(sig.MAC)))
	receipt := &dnszone.Receipt{Message: id[:16], Time: time.Now().Unix(), Expires: int64(sig.TimeSigned) + transfer.Fudge + receiptMargin}
	_, z := st.Zone(nil, zone)
	out := &rpc.ZoneUpdateReply{Verified: true}
	if z != nil {
		out.Index = z.ModifyIndex
	}
	if first := st.Receipt(receipt.Message); first != nil {
		out.Rcode, out.Repeated = first.Rcode, true
		return out, nil
	}
	switch {
	case !key.Same(st.TSIGKey(key.Name)):
		out.Rcode, out.Reason = dns.RcodeRefused, "the key has just been deleted"
		return out, nil
	case !st.HasRoomForReceipt(receipt.Time, dnszone.MaxReceipts):
		out.Rcode, out.Reason = dns.RcodeServerFailure, "the servers have reached their limit on updates within a few minutes: send fewer"
		return out, nil
	}
	p, err := s.patchFor(m, z, key)
	if refusal, ok := errors.AsType[*dnszone.UpdateError](err); ok {
		out.Rcode, out.Reason = refusal.Rcode, refusal.Reason
	} else if err != nil {
		out.Rcode, out.Reason = dns.RcodeRefused, err.Error()
	} else if p != nil {
		out.Index = p.Head.ModifyIndex
	}
	receipt.Rcode = out.Rcode
	history.SetAuthor(ctx, history.Author{Via: history.ViaUpdate, Name: dnszone.Display(key.Name)})
	_, err = s.Store.UpdateZone(ctx, p, receipt)
	return out, err
}

// patchFor returns the patch that a DNS UPDATE makes to z, or nil if nothing changes. z may be nil.
func (s *Ops) patchFor(m *dns.Msg, z *dnszone.Zone, key *dnszone.TSIGKey) (*dnszone.Patch, error) {
	if z == nil {
		return nil, &dnszone.UpdateError{Rcode: dns.RcodeNotAuth, Reason: "the primary datacenter has no such DNS zone"}
	}
	_, all := s.Store.State().Zones(nil)
	e, err := z.Update(key, dnszone.ListOf(all), m.Answer, m.Ns)
	if err != nil {
		return nil, err
	}
	p, _, err := s.finishEdit(e)
	if err != nil {
		return nil, err
	}
	return p, nil
}
