package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/server/queryops"
	"github.com/hashicorp/go-memdb"
)

// followedServer serves catalog and health reads from the local replica of a followed Consul cluster.
type followedServer struct{ *Server }

// Serve returns a Caller that answers reads from f, authorizing them with local ACL tokens.
func (s *Server) Serve(f backend.FollowedCatalog) rpc.Caller {
	there := &Server{Backend: s.Following(f), deps: s.deps}
	backend.Handle(there.Backend, rpc.CatalogDatacenters, there.catalogDatacenters)
	backend.Handle(there.Backend, rpc.CatalogNodes, there.catalogNodes)
	backend.Handle(there.Backend, rpc.CatalogServices, there.catalogServices)
	backend.Handle(there.Backend, rpc.CatalogService, there.catalogService)
	backend.Handle(there.Backend, rpc.CatalogNode, there.catalogNode)
	backend.Handle(there.Backend, rpc.CatalogInventory, there.catalogInventory)
	backend.Handle(there.Backend, rpc.CatalogOverview, there.catalogOverview)
	backend.Handle(there.Backend, rpc.CatalogSummary, there.catalogSummary)
	backend.Handle(there.Backend, rpc.HealthService, there.healthService)
	backend.Handle(there.Backend, rpc.HealthNode, there.healthNode)
	backend.Handle(there.Backend, rpc.HealthChecks, there.healthChecks)
	backend.Handle(there.Backend, rpc.HealthState, there.healthState)
	backend.Handle(there.Backend, rpc.QueryExecuteRemote, (&queryops.Ops{Backend: there.Backend}).ExecuteRemote)
	return followedServer{there}
}

func (s followedServer) Call(ctx context.Context, name string, in, out any) error {
	dc := s.Followed.Datacenter
	switch read := rpc.ReadOf(in); {
	case name == rpc.PoolKeyring.Name, name == rpc.PoolFlushDNS.Name, name == rpc.OperatorUsage.Name:
		return nil // these calls fan out to every datacenter, and a followed one has nothing to add
	case name == rpc.DrainPreview.Name, name == rpc.DrainStart.Name, name == rpc.DrainCancel.Name, name == rpc.DrainList.Name:
		return fault.Newf(fault.Conflict,
			"datacenter %s is a followed Consul cluster, which has no drains: use \"consul maint\" on its nodes", dc)
	case !s.Handles(name):
		return fault.Newf(fault.Invalid,
			"datacenter %s is a followed Consul cluster, and only its catalog and health can be read here: send this request to one of its agents", dc)
	case read != nil && read.Consistency == rpc.Consistent:
		return fault.Newf(fault.Invalid,
			"datacenter %s is a followed Consul cluster, whose local copy cannot answer ?consistent: leave it out, or ask one of its agents", dc)
	case !s.Followed.Loaded():
		return fault.Newf(fault.Unavailable,
			"this server has not read the followed datacenter %s yet: see \"consul federation status\"", dc)
	}
	return s.Server.Call(ctx, name, in, out)
}

func (s *Server) federationStatus(ctx context.Context, in *rpc.FederationStatusRequest) (*rpc.FederationStatusReply, error) {
	out := &rpc.FederationStatusReply{Primary: rpc.PrimaryStatus{Datacenter: s.Primary(), ReplicationStopped: s.Replicator.ReplicationStopped()}}
	return out, s.Read(ctx, &rpc.ReadOptions{Target: in.Target}, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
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
