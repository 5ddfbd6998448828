package configops

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/tablecopy"
)

// copyEntries serves the list that secondary datacenters replicate.
func (s *Ops) copyEntries(ctx context.Context, in *rpc.ConfigListRequest) (out *rpc.ConfigEntriesReply, err error) {
	out = &rpc.ConfigEntriesReply{WithPolicies: true, WithNetworks: true}
	out.Entries, out.Copy, err = tablecopy.Entries().Serve(ctx, s.Backend, &in.ReadOptions, &out.ReadMeta, in.Copy,
		func(ws memdb.WatchSet, v *authz.Filter) (reader tablecopy.Reader[configentry.Entry], _ uint64, _ error) {
			if !v.AllEntries() {
				reader.Need = func(e *configentry.Entry) error {
					if !v.Entry(e) {
						return errHiddenEntries()
					}
					return nil
				}
			}
			return reader, s.awaitZones(ws, in, out), nil
		})
	return out, err
}

// awaitZones sets out.HasZones if the request asks for it, and then returns the index of the DNS zones.
func (s *Ops) awaitZones(ws memdb.WatchSet, in *rpc.ConfigListRequest, out *rpc.ConfigEntriesReply) uint64 {
	if !in.AwaitZones {
		return 0
	}
	changed, zones := s.Store.State().Zones(ws)
	if out.HasZones = len(zones) > 0; !out.HasZones {
		return 0
	}
	return changed
}

// errHiddenEntries refuses a partial list of all entries, because replication would delete the hidden ones.
func errHiddenEntries() error {
	return acl.ErrMissingPermission("Permission denied: the token may not see all config entries; " +
		"it needs service:read and intentions:read for all services, mesh:read and operator:read")
}
