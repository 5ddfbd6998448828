package zoneops

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/server/zonecopy"
	"github.com/hashicorp/go-memdb"
	"github.com/miekg/dns"
	"go.uber.org/zap"
)

// This file implements the operations on secondary zones, and connects package zonecopy to the store.

// copyWait is how long a request that changes a secondary zone waits for the zone to be checked against its primary.
const copyWait = 5 * time.Second

func (s *Ops) newCopier() *zonecopy.Copier {
	return zonecopy.New(zonecopy.Deps{
		Zone: s.storedZone, Key: func(name string) *dnszone.TSIGKey { return s.Store.State().TSIGKey(name) },
		Write: s.writeSecondary, Dial: s.deps.Dial, Domain: s.domain(), Log: s.Log,
	})
}

func (s *Ops) storedZone(name string) *dnszone.Zone {
	_, z := s.Store.State().Zone(nil, name)
	return z
}

// CopySecondaries copies the secondary zones until ctx is done, if this is the primary datacenter.
func (s *Ops) CopySecondaries(ctx context.Context) {
	if !s.IsPrimary() {
		return
	}
	s.copier.Run(ctx, func() ([]*dnszone.Zone, func()) {
		ws := memdb.NewWatchSet()
		_, all := s.Store.State().Zones(ws)
		return all, func() { _ = ws.WatchCtx(ctx) } // Run checks ctx
	})
}

// writeSecondary commits a change of a secondary zone.
func (s *Ops) writeSecondary(ctx context.Context, name string, change zonecopy.Change) error {
	unlock, err := s.LockZones(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	z := s.storedZone(name)
	switch {
	case !s.IsPrimary():
		return dnszone.ErrOtherBase
	case z == nil:
		return dnszone.Absent(name)
	case z.Settings.Type() != dnszone.Secondary:
		return fault.Newf(fault.Conflict, "DNS zone %s is a %s zone, and not a secondary one", dnszone.Display(name), z.Settings.Type())
	}
	p, next, err := change(z, dnszone.Stamp{Index: s.Store.Index() + 1, Now: time.Now()})
	if err != nil {
		return err
	}
	_, all := s.Store.State().Zones(nil)
	if err := dnszone.CheckLimits(all, next); err != nil {
		return err
	}
	if _, err = s.Store.PatchZone(ctx, p); err == nil && !next.Settings.Source.Same(z.Settings.Source) {
		s.dropUnusedKeys(ctx)
	}
	return err
}

// awaitCopy runs after a secondary zone's settings were written. It waits up to copyWait for the first transfer attempt, and puts
// the resulting status in out.
func (s *Ops) awaitCopy(ctx context.Context, v *authz.Filter, in *rpc.ZoneApplyRequest, out *rpc.ZoneApplyReply) {
	if in.Settings == nil || in.Settings.Type() != dnszone.Secondary || in.Restore {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, copyWait)
	defer cancel()
	s.copier.Check(ctx, out.Zone.Name)
	if z := s.storedZone(out.Zone.Name); z != nil {
		out.Zone = s.quotedInfo(v, z)
	}
}

// describe returns z.Info, plus the delegations that must be copied separately.
func (s *Ops) describe(z *dnszone.Zone) dnszone.Info {
	info := z.Info()
	info.Uncopied = z.Uncopied(func(name string) bool { return s.storedZone(name) != nil })
	return info
}

// quotedInfo is like describe, but omits the notes if the token may not read the zone, because they contain record names.
func (s *Ops) quotedInfo(v *authz.Filter, z *dnszone.Zone) dnszone.Info {
	info := s.describe(z)
	if !v.QuotesZone(z.Name) {
		info.Copy.Notes, info.Uncopied = nil, nil
	}
	return info
}

type sourceChange func(context.Context, *rpc.ZoneSourceRequest, *warning.List) error

// changeSource returns the handler of an operation that needs operator:write at the primary datacenter's leader.
func (s *Ops) changeSource(done string, do sourceChange) backend.Handler[rpc.ZoneSourceRequest, rpc.ZoneApplyReply] {
	return func(ctx context.Context, in *rpc.ZoneSourceRequest) (*rpc.ZoneApplyReply, error) {
		if err := s.CheckDatacenter(in.Target); err != nil {
			return nil, err
		}
		v, err := s.Filter(ctx, in.Target)
		if err == nil {
			err = v.Need(acl.Operator, "", acl.Write)
		}
		var warnings warning.List
		if err == nil {
			err = do(ctx, in, &warnings)
		}
		if err != nil {
			return nil, err
		}
		s.Log.Info(done, zap.String("zone", dnszone.Display(in.Zone)))
		z := s.storedZone(in.Zone)
		if z == nil {
			return nil, dnszone.Absent(in.Zone)
		}
		return &rpc.ZoneApplyReply{Zone: s.quotedInfo(v, z), Changed: true, Warnings: warnings}, nil
	}
}

func (s *Ops) accept(ctx context.Context, in *rpc.ZoneSourceRequest, _ *warning.List) error {
	return s.copier.Accept(ctx, in.Zone, in.Held)
}

// detach makes a secondary zone writable. It first catches up with the primary name server, because changes not transferred by then
// are lost.
func (s *Ops) detach(ctx context.Context, in *rpc.ZoneSourceRequest, warnings *warning.List) error {
	checked := s.copier.CatchUp(ctx, in.Zone, copyWait)
	return s.writeSecondary(ctx, in.Zone, func(z *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error) {
		name, why := dnszone.Display(z.Name), cmp.Or(z.Copy.Error, "a check or transfer is still running")
		switch {
		case z.Empty() || (checked && z.Copy.Error == ""):
		case in.Force:
			warnings.Addf("DNS zone %s may lack the last changes of its former primary: %s", name, why)
		case z.Copy.Error == "":
			return nil, nil, fault.Newf(fault.Conflict, "DNS zone %s: %s; repeat the command", name, why)
		default:
			return nil, nil, fault.Newf(fault.Conflict, "DNS zone %s may lack changes of its primary (%s); "+
				"correct that, or use -force to keep the copy with the serial %d", name, why, z.Serial)
		}
		if len(z.Copy.Notes) > 0 {
			warnings.Addf("DNS zone %s lacks the records that its transfers have left out", name)
		}
		return z.Detached(at)
	})
}

// notify serves rpc.ZoneNotify. It reports a refused NOTIFY through the reply's Rcode, not as an error.
func (s *Ops) notify(ctx context.Context, in *rpc.ZoneNotifyRequest) (*rpc.ZoneNotifyReply, error) {
	m := new(dns.Msg)
	name, ok := dnszone.UnpackNotify(m, in.Message)
	if !ok {
		return &rpc.ZoneNotifyReply{Rcode: dns.RcodeFormatError, Reason: "the message is not a NOTIFY for one zone"}, nil
	}
	var source dnszone.Source
	err := s.Watch(ctx, &rpc.ReadOptions{Target: in.Target}, new(rpc.ReadMeta), func(memdb.WatchSet) (uint64, error) {
		// Watch fails on followers. That is intended, because only the leader transfers zones.
		if z := s.storedZone(name); z != nil {
			source = z.Settings.Source
		}
		return 0, nil
	})
	if err != nil {
		return nil, err
	}
	out, signer := new(rpc.ZoneNotifyReply), new(transfer.Signer)
	if sig := m.IsTsig(); sig != nil && dns.CanonicalName(sig.Hdr.Name) == source.Key {
		if signer, err = transfer.VerifyUpdate(m, in.Message, s.Store.State().TSIGKey(source.Key)); err != nil {
			out.Rcode, out.Reason = dns.RcodeNotAuth, err.Error()
		}
	} else if !slices.ContainsFunc(source.Primaries, func(text string) bool { return isAt(text, in.From) }) {
		out.Rcode, out.Reason = dns.RcodeRefused, "no secondary zone of this name has the sender as a primary, or the message's key"
	}
	if out.Rcode == dns.RcodeSuccess {
		s.copier.Notify(name)
	}
	reply := dnszone.UpdateReply(m, out.Rcode)
	reply.Authoritative = out.Rcode == dns.RcodeSuccess
	out.Message, err = signer.Pack(reply)
	return out, err
}

// isAt reports whether the "ip:port" address in text has the IP address host.
func isAt(text string, host netip.Addr) bool {
	at, err := netip.ParseAddrPort(text)
	return err == nil && at.Addr().WithZone("") == host.Unmap().WithZone("")
}

// PublishSecondaries updates the metrics for the states of secondary zones and for the outcomes of this server's zone checks.
func (s *Ops) PublishSecondaries(r *metrics.Registry, dc metrics.Label) {
	counts := map[dnszone.CopyState]int{}
	_, all := s.Store.State().Zones(nil)
	for _, z := range all {
		if z.Settings.Type() == dnszone.Secondary {
			counts[z.Copy.State(time.Now())]++
		}
	}
	for _, state := range []dnszone.CopyState{dnszone.CopyEmpty, dnszone.CopyExpired, dnszone.CopyHeld, dnszone.CopyFailing, dnszone.CopyOK} {
		r.Gauge(metrics.DNSSecondaryZones, dc, metrics.Label{Name: "state", Value: string(state)}).Set(float64(counts[state]))
	}
	for outcome, n := range s.copier.Counts() {
		r.Counter(metrics.DNSSecondaryChecks, metrics.Label{Name: "outcome", Value: string(outcome)}).Reach(n)
	}
}
