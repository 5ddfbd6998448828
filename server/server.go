package server

import (
	"context"
	"sync/atomic"

	"consul.internal/internal/fault"
	"consul.internal/mesh/authority"
	"consul.internal/rpc"
	"consul.internal/server/aclops"
	"consul.internal/server/backend"
	"consul.internal/server/checkscheduler"
	"consul.internal/server/configops"
	"consul.internal/server/drainops"
	"consul.internal/server/queryops"
	"consul.internal/server/replication"
	"consul.internal/server/zoneops"
	"consul.internal/view"
	"golang.org/x/time/rate"
)

// Server handles RPC operations against the local store.
type Server struct {
	*backend.Backend
	ACLs       *aclops.Ops
	Entries    *configops.Ops
	Drains     *drainops.Ops
	Zones      *zoneops.Ops
	Replicator *replication.Replicator

	deps        Deps
	streams     map[string]streamHandler
	coordinates coordinateBuffer
	overviews   overviewCache
	authority   *authority.Authority
	checkers    *checkscheduler.Scheduler
	objectLock  backend.Lock // held while a generic object is checked against the limits and written
	// unnamedSessions counts the open sessions of subscribeByStream.
	unnamedSessions atomic.Int64
	streamWarning   rate.Sometimes
}

// streamHandler serves a stream until it ends.
type streamHandler func(ctx context.Context, c rpc.Stream) error

// New returns a Server that performs operations on deps.Store.
func New(cfg backend.Config, deps Deps) *Server {
	b := backend.New(cfg, backend.Deps{
		Store: deps.Store, Log: deps.Log, Remote: deps.Remote, Names: deps.Names, Peers: deps.Peers, Joining: deps.Joining,
		Datacenters: deps.Datacenters.Datacenters, RemoteServers: deps.RemoteServers, Outdated: deps.Outdated,
	}, deps.Primary)
	s := &Server{Backend: b, Entries: configops.New(b), Drains: drainops.New(b), deps: deps, streams: map[string]streamHandler{}}
	s.Zones = zoneops.New(b, zoneops.Deps{
		Dial: deps.Dial, TransfersDomain: deps.TransfersDomain, DNSToken: deps.DNSToken, Federated: s.federated,
		// Attach sets these two later.
		Subscribers: func() map[string]view.Filter { return s.deps.Feed.ZoneSubscribers() },
		Mirror:      func(datacenter string) view.MirrorStatus { return s.deps.Mirror(datacenter) },
	})
	s.Replicator = replication.New(b, replication.Deps{Zones: s.Zones, Clusters: deps.Clusters})
	s.ACLs = aclops.New(b, aclops.Deps{Replicator: s.Replicator, Primary: deps.Primary})
	queryops.New(b)
	s.objectLock = backend.NewLock()
	s.registerHandlers()
	return s
}

// RunWithPrimary runs the leader tasks that depend on which datacenter is the primary, until ctx is done.
func (s *Server) RunWithPrimary(ctx context.Context) {
	s.Replicator.RunWithPrimary(ctx,
		s.Entries.BootstrapConfig, s.ACLs.BootstrapACL, s.Replicator.Replicate, s.authority.Lead, s.Zones.CopySecondaries)
}

// These types group the RPC handlers by resource.
type (
	catalogOps    struct{ *Server }
	coordinateOps struct{ *Server }
	healthOps     struct{ *Server }
	statusOps     struct{ *Server }
	poolOps       struct{ *Server }
	raftOps       struct{ *Server }
	autopilotOps  struct{ *Server }
	snapshotOps   struct{ *Server }
)

// registerHandlers registers the operations and streams that have no package of their own.
func (s *Server) registerHandlers() {
	catalog, health, status := catalogOps{s}, healthOps{s}, statusOps{s}
	backend.Handle(s.Backend, rpc.CatalogRegister, catalog.register)
	backend.Handle(s.Backend, rpc.CatalogDeregister, catalog.deregister)
	backend.Handle(s.Backend, rpc.CatalogHeartbeat, catalog.heartbeat)
	backend.Handle(s.Backend, rpc.CatalogSync, catalog.sync)
	backend.Handle(s.Backend, rpc.CatalogDatacenters, catalog.datacenters)
	backend.Handle(s.Backend, rpc.CatalogNodes, catalog.nodes)
	backend.Handle(s.Backend, rpc.CatalogServices, catalog.services)
	backend.Handle(s.Backend, rpc.CatalogService, catalog.service)
	backend.Handle(s.Backend, rpc.CatalogNode, catalog.node)
	backend.Handle(s.Backend, rpc.CatalogInventory, catalog.inventory)
	backend.Handle(s.Backend, rpc.CatalogOverview, catalog.overview)
	backend.Handle(s.Backend, rpc.CatalogAssignVirtual, catalog.assignVirtual)
	backend.Handle(s.Backend, rpc.OperatorUsage, catalog.usage)
	backend.Handle(s.Backend, rpc.HealthService, health.service)
	backend.Handle(s.Backend, rpc.HealthNode, health.node)
	backend.Handle(s.Backend, rpc.HealthChecks, health.checks)
	backend.Handle(s.Backend, rpc.HealthState, health.state)
	coordinate := coordinateOps{s}
	backend.Handle(s.Backend, rpc.CoordinateUpdate, coordinate.update)
	backend.Handle(s.Backend, rpc.CoordinateNodes, coordinate.nodes)
	backend.Handle(s.Backend, rpc.CoordinateNode, coordinate.node)
	backend.Handle(s.Backend, rpc.CoordinateDatacenters, coordinate.datacenters)
	backend.Handle(s.Backend, rpc.StatusLeader, status.leader)
	backend.Handle(s.Backend, rpc.StatusPeers, status.peers)

	pool, raft, autopilot, snapshot := poolOps{s}, raftOps{s}, autopilotOps{s}, snapshotOps{s}
	backend.Handle(s.Backend, rpc.PoolKeyring, pool.keyring)
	backend.Handle(s.Backend, rpc.PoolForceLeave, pool.forceLeave)
	backend.Handle(s.Backend, rpc.PoolFlushDNS, pool.flushDNS)
	backend.Handle(s.Backend, rpc.PoolPing, pool.ping)
	backend.Handle(s.Backend, rpc.PoolConnected, pool.connected)
	backend.Handle(s.Backend, rpc.OperatorDisconnected, pool.disconnected)
	backend.Handle(s.Backend, rpc.ForgetDatacenter, pool.forget)
	backend.Handle(s.Backend, rpc.FederationStatus, pool.federationStatus)
	backend.Handle(s.Backend, rpc.FederationOverview, s.federationOverview)
	backend.Handle(s.Backend, rpc.RaftPledge, raft.pledge)
	backend.Handle(s.Backend, rpc.RaftStats, raft.stats)
	backend.Handle(s.Backend, rpc.RaftDemote, raft.demote)
	backend.Handle(s.Backend, rpc.RaftLeave, raft.leave)
	backend.Handle(s.Backend, rpc.RaftSum, raft.sum)
	backend.Handle(s.Backend, rpc.RaftCompare, raft.compare)
	backend.Handle(s.Backend, rpc.RaftConfiguration, raft.configuration)
	backend.Handle(s.Backend, rpc.RaftRemovePeer, raft.removePeer)
	backend.Handle(s.Backend, rpc.RaftTransferLeader, raft.transferLeader)
	backend.Handle(s.Backend, rpc.AutopilotGet, autopilot.get)
	backend.Handle(s.Backend, rpc.AutopilotSet, autopilot.set)
	backend.Handle(s.Backend, rpc.AutopilotHealth, autopilot.health)
	backend.Handle(s.Backend, rpc.AutopilotState, autopilot.state)
	backend.Handle(s.Backend, rpc.ObjectApply, s.applyObject)
	backend.Handle(s.Backend, rpc.ObjectList, s.listObjects)
	handleExternal(s)
	handleKeys(s)
	handlePages(s)
	handleCA(s)
	s.streamWarning.Interval = streamWarningEvery
	s.streams[rpc.ViewSubscribe.Name] = s.subscribeByStream
	s.streams[rpc.SnapshotSave.Name] = snapshot.save
	s.streams[rpc.SnapshotRestore.Name] = snapshot.restore
}

// ServeStream runs the handler for the named stream and returns when the stream ends.
func (s *Server) ServeStream(ctx context.Context, name string, c rpc.Stream) error {
	hold, ok := s.streams[name]
	if !ok {
		return fault.Newf(fault.NotFound, "this server does not know the stream %q; it may run an older version than the caller", name)
	}
	return hold(ctx, c)
}

// LeaderID returns the node ID of the leader, or "" if there is none.
func (s *Server) LeaderID() string { return s.Store.LeaderID() }
