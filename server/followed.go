package server

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

// Followed is this server's replica of an external Consul datacenter's catalog.
type Followed struct {
	Datacenter string
	State      *state.State
	Loaded     func() bool
	// Silence returns how stale the replica is, or 0 if it is up to date.
	Silence func() time.Duration
}

// followedServer serves catalog and health reads from a Followed replica.
type followedServer struct{ *Server }

// Serve returns a Caller that answers reads from f, authorizing them with local ACL tokens.
func (s *Server) Serve(f Followed) rpc.Caller {
	there := &Server{Authorizer: s.Authorizer, cfg: s.cfg, deps: s.deps, store: s.store, followed: &f, handlers: map[string]handler{}}
	there.cfg.Datacenter = f.Datacenter
	catalog, health := catalogOps{there}, healthOps{there}
	handle(there, rpc.CatalogDatacenters, catalog.datacenters)
	handle(there, rpc.CatalogNodes, catalog.nodes)
	handle(there, rpc.CatalogServices, catalog.services)
	handle(there, rpc.CatalogService, catalog.service)
	handle(there, rpc.CatalogNode, catalog.node)
	handle(there, rpc.CatalogInventory, catalog.inventory)
	handle(there, rpc.CatalogOverview, catalog.overview)
	handle(there, rpc.CatalogSummary, catalog.summary)
	handle(there, rpc.HealthService, health.service)
	handle(there, rpc.HealthNode, health.node)
	handle(there, rpc.HealthChecks, health.checks)
	handle(there, rpc.HealthState, health.state)
	handle(there, rpc.QueryExecuteRemote, queryOps{there}.executeRemote)
	return followedServer{there}
}

// Call implements rpc.Caller.
func (s followedServer) Call(ctx context.Context, name string, in, out any) error {
	dc := s.followed.Datacenter
	switch read := rpc.ReadOf(in); {
	case name == rpc.PoolKeyring.Name, name == rpc.PoolFlushDNS.Name, name == rpc.OperatorUsage.Name:
		return nil // these calls fan out to every datacenter, and a followed one has nothing to add
	case name == rpc.DrainPreview.Name, name == rpc.DrainStart.Name, name == rpc.DrainCancel.Name, name == rpc.DrainList.Name:
		return fault.Newf(fault.Conflict,
			"datacenter %s is a followed cluster of Consul, which has no drains: use \"consul maint\" on its nodes", dc)
	case s.handlers[name] == nil:
		return fault.Newf(fault.Invalid,
			"datacenter %s is a followed cluster of Consul, of which only catalog and health can be read here: "+
				"send this request to one of its agents", dc)
	case read != nil && read.Consistency == rpc.Consistent:
		return fault.Newf(fault.Invalid,
			"datacenter %s is a followed cluster of Consul, whose copy cannot answer ?consistent: "+
				"leave it out, or ask one of its agents", dc)
	case !s.followed.Loaded():
		return fault.Newf(fault.Unavailable,
			"this server has not read the followed datacenter %s yet: see \"consul federation status\"", dc)
	}
	return s.Server.Call(ctx, name, in, out)
}

// catalogState returns the state to use for catalog reads: the followed replica or the local store.
func (s *Server) catalogState() *state.State {
	if s.followed != nil {
		return s.followed.State
	}
	return s.store.State()
}

func (s poolOps) federationStatus(ctx context.Context, in *rpc.FederationStatusRequest) (*rpc.FederationStatusReply, error) {
	out := &rpc.FederationStatusReply{Primary: rpc.PrimaryStatus{Datacenter: s.primary(), ReplicationStopped: s.ReplicationStopped()}}
	return out, s.read(ctx, &rpc.ReadOptions{Target: in.Target}, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		out.Followed = s.deps.Followed()
		if !v.Under(acl.Node, "", acl.Read) || !v.Under(acl.Service, "", acl.Read) {
			for i, f := range out.Followed {
				if len(f.Problems) > 0 {
					out.Followed[i].Problems = []string{"there are problems; a token that reads all nodes and services sees them"}
				}
			}
		}
		return 0, nil
	})
}
