package zoneops

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

func (s *Ops) list(ctx context.Context, in *rpc.ZoneListRequest) (*rpc.ZoneListReply, error) {
	out, describe := new(rpc.ZoneListReply), s.describe
	if in.Complete { // replication needs no notes
		describe = (*dnszone.Zone).Info
	}
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, all := s.Store.State().Zones(ws)
		out.Zones, out.Sum, out.LooseAliases = nil, 0, map[string]string{}
		for _, z := range authz.Readable(v, all, func(z *dnszone.Zone) bool { return v.MayRead(acl.DNSZone, dnszone.Display(z.Name)) }) {
			out.Sum += z.Sum()
			if in.Aliases && v.Authorizer.Under(acl.Service, "", acl.Read) && v.Authorizer.Under(acl.Node, "", acl.Read) {
				s.addLooseAliases(out.LooseAliases, z)
			}
			if z.ModifyIndex > in.Since {
				out.Zones = append(out.Zones, describe(z))
			}
		}
		if in.Complete && v.Removed {
			return 0, acl.ErrMissingPermission(
				`Permission denied: the token may not see all DNS zones; it needs dns_zone "" { policy = "read" }`)
		}
		if in.Complete {
			changed, keys := s.Store.State().TSIGKeys(ws)
			index, out.KeySum = max(index, changed), dnszone.SumOfKeys(keys)
		}
		return index, nil
	})
}

func (s *Ops) records(ctx context.Context, in *rpc.ZoneRecordsRequest) (*rpc.ZoneRecordsReply, error) {
	out := new(rpc.ZoneRecordsReply)
	rows := func(state.Rows) int {
		if _, z := s.zoneFor(in.Zone, in.Name); z != nil && in.Name == "" {
			return z.Records()
		}
		return 0
	}
	return out, s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, _ := s.Store.State().Zone(ws, in.Zone)
		name, z := s.zoneFor(in.Zone, in.Name)
		if z == nil && in.Zone == "" && name != "" { // the agent's domain has no zone until its first record is written
			out.Zone, out.Sets = dnszone.Info{}, nil
			return index, v.Need(acl.DNSZone, dnszone.Display(name), acl.Read)
		}
		if err := needZone(v, name, in.Name, z, acl.Read); err != nil {
			return 0, err
		}
		out.Zone, out.Sets = z.Info(), z.At(in.Name)
		if in.Name == "" { // describe reads the whole zone
			out.Zone = s.describe(z)
		}
		return index, nil
	})
}

// fetchedParts is the maximum number of patch parts in one reply.
const fetchedParts = 8

func (s *Ops) fetch(ctx context.Context, in *rpc.ZoneFetchRequest) (*rpc.ZoneFetchReply, error) {
	out := new(rpc.ZoneFetchReply)
	var z *dnszone.Zone
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		index, z = s.Store.State().Zone(ws, in.Zone)
		return index, needZone(v, in.Zone, "", z, acl.Read)
	})
	if err != nil {
		return nil, err
	}
	have := z.Version(in.Have)
	if in.Want != 0 {
		z = z.Version(in.Want)
	}
	var parts []*dnszone.Patch
	if z != nil && (in.Part == 0 || have.Sum() == in.Have) {
		parts = z.PatchFrom(have).Parts()
	}
	if in.Part < 0 || in.Part >= len(parts) {
		return nil, fault.Newf(fault.Conflict, "DNS zone %s has changed too much while it was being read; try again", dnszone.Display(in.Zone))
	}
	end := min(in.Part+fetchedParts, len(parts))
	out.Parts, out.More = parts[in.Part:end], end < len(parts)
	return out, nil
}
