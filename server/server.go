package server

import (
	"context"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/mesh/authority"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server/aclops"
	"consul.internal/server/backend"
	"consul.internal/server/checkscheduler"
	"consul.internal/server/configops"
	"consul.internal/server/drainops"
	"consul.internal/server/enrolops"
	"consul.internal/server/historyops"
	"consul.internal/server/inquiryops"
	"consul.internal/server/lookupops"
	"consul.internal/server/queryops"
	"consul.internal/server/replication"
	"consul.internal/server/zoneops"
	"consul.internal/view"
)

// Server handles RPC operations against the local store.
type Server struct {
	*backend.Backend
	ACLs       *aclops.Ops
	Entries    *configops.Ops
	Drains     *drainops.Ops
	Zones      *zoneops.Ops
	Replicator *replication.Replicator
	Enrolment  *enrolops.Ops

	started     time.Time
	deps        Deps
	streams     map[string]streamHandler
	coordinates coordinateBuffer
	overviews   overviewCache
	authority   *authority.Authority
	inquiries   *inquiryops.Ops
	checkers    *checkscheduler.Scheduler
	previews    chan struct{} // limits the previews that run at once
}

// streamHandler serves a stream until it ends.
type streamHandler func(ctx context.Context, c rpc.Stream) error

func New(cfg backend.Config, deps Deps) *Server {
	b := backend.New(cfg, backend.Deps{
		Store: deps.Store, Log: deps.Log, Remote: deps.Remote, Names: deps.Names, Peers: deps.Peers,
		Roster:        func(context.Context) roster.List { return deps.Datacenters.Roster() },
		Datacenters:   func() []string { return deps.Datacenters.Roster().Known },
		RemoteServers: deps.RemoteServers,
	}, deps.Primary)
	s := &Server{Backend: b, Entries: configops.New(b), deps: deps, streams: map[string]streamHandler{}, started: time.Now()}
	s.Enrolment = enrolops.New(b)
	s.inquiries = inquiryops.New(b, inquiryops.Deps{
		Members: deps.Members, Answer: deps.Answer, AskClients: deps.AskClients, Federated: s.federated, Enrolment: s.Enrolment,
		Departed: func() []string { return deps.Datacenters.DepartedDatacenters() },
	})
	lookupops.New(b, s.inquiries)
	s.Drains = drainops.New(b, drainops.Deps{
		Inquiries: s.inquiries, DNSToken: deps.DNSToken, FindMoves: deps.FindMoves,
		Position: func() view.Position { return s.deps.Feed.Position() },
	})
	s.Zones = zoneops.New(b, zoneops.Deps{
		Dial: deps.Dial, TransfersDomain: deps.TransfersDomain, DNSToken: deps.DNSToken, Federated: s.federated,
		// These are closures because Attach sets Feed and Mirror later.
		Subscribers: func() map[string]view.Filter { return s.deps.Feed.ZoneSubscribers() },
		Mirror:      func(datacenter string) view.MirrorStatus { return s.deps.Mirror(datacenter) },
	})
	s.Replicator = replication.New(b, replication.Deps{Zones: s.Zones, Clusters: deps.Clusters})
	s.ACLs = aclops.New(b, aclops.Deps{Replicator: s.Replicator, Primary: deps.Primary, Dial: deps.Dial})
	queryops.New(b)
	historyops.New(b)
	s.previews = make(chan struct{}, maxPreviews)
	s.registerHandlers()
	return s
}

// RunWithPrimary runs the leader tasks that depend on which datacenter is the primary, until ctx is done.
func (s *Server) RunWithPrimary(ctx context.Context) {
	s.Replicator.RunWithPrimary(ctx,
		s.Entries.BootstrapConfig, s.ACLs.BootstrapACL, s.Replicator.Replicate, s.authority.Lead, s.Zones.CopySecondaries)
}

// registerHandlers registers the operations and streams that have no package of their own.
func (s *Server) registerHandlers() {
	backend.Handle(s.Backend, rpc.CatalogRegister, s.catalogRegister)
	backend.Handle(s.Backend, rpc.CatalogDeregister, s.catalogDeregister)
	backend.Handle(s.Backend, rpc.CatalogHeartbeat, s.catalogHeartbeat)
	backend.Handle(s.Backend, rpc.CatalogSync, s.catalogSync)
	backend.Handle(s.Backend, rpc.ChangePreview, s.changePreview)
	backend.Handle(s.Backend, rpc.ACLTokenUsers, s.tokenUsers)
	backend.Handle(s.Backend, rpc.CatalogDatacenters, s.catalogDatacenters)
	backend.Handle(s.Backend, rpc.CatalogNodes, s.catalogNodes)
	backend.Handle(s.Backend, rpc.CatalogServices, s.catalogServices)
	backend.Handle(s.Backend, rpc.CatalogService, s.catalogService)
	backend.Handle(s.Backend, rpc.CatalogNode, s.catalogNode)
	backend.Handle(s.Backend, rpc.CatalogInventory, s.catalogInventory)
	backend.Handle(s.Backend, rpc.CatalogOverview, s.catalogOverview)
	backend.Handle(s.Backend, rpc.CatalogAssignVirtual, s.catalogAssignVirtual)
	backend.Handle(s.Backend, rpc.RemovalFind, s.removalFind)
	backend.Handle(s.Backend, rpc.RemovalMass, s.removalMass)
	backend.Handle(s.Backend, rpc.HealthSingleTags, s.healthSingleTags)
	backend.Handle(s.Backend, rpc.OperatorUsage, s.operatorUsage)
	backend.Handle(s.Backend, rpc.HealthService, s.healthService)
	backend.Handle(s.Backend, rpc.HealthNode, s.healthNode)
	backend.Handle(s.Backend, rpc.HealthChecks, s.healthChecks)
	backend.Handle(s.Backend, rpc.HealthState, s.healthState)
	backend.Handle(s.Backend, rpc.CoordinateUpdate, s.coordinateUpdate)
	backend.Handle(s.Backend, rpc.CoordinateNodes, s.coordinateNodes)
	backend.Handle(s.Backend, rpc.CoordinateNode, s.coordinateNode)
	backend.Handle(s.Backend, rpc.CoordinateDatacenters, s.coordinateDatacenters)
	backend.Handle(s.Backend, rpc.StatusLeader, s.statusLeader)
	backend.Handle(s.Backend, rpc.StatusPeers, s.statusPeers)
	backend.Handle(s.Backend, rpc.StatusContact, s.statusContact)
	backend.Handle(s.Backend, rpc.OperatorSetup, s.operatorSetup)

	backend.Handle(s.Backend, rpc.PoolKeyring, s.poolKeyring)
	backend.Handle(s.Backend, rpc.PoolForceLeave, s.poolForceLeave)
	backend.Handle(s.Backend, rpc.PoolFlushDNS, s.poolFlushDNS)
	backend.Handle(s.Backend, rpc.PoolPing, s.poolPing)
	backend.Handle(s.Backend, rpc.PoolConnected, s.poolConnected)
	backend.Handle(s.Backend, rpc.OperatorDisconnected, s.operatorDisconnected)
	backend.Handle(s.Backend, rpc.ForgetDatacenter, s.forgetDatacenter)
	backend.Handle(s.Backend, rpc.FederationStatus, s.federationStatus)
	backend.Handle(s.Backend, rpc.FederationOverview, s.federationOverview)
	backend.Handle(s.Backend, rpc.RaftPledge, s.raftPledge)
	backend.Handle(s.Backend, rpc.RaftStats, s.raftStats)
	backend.Handle(s.Backend, rpc.RaftDemote, s.raftDemote)
	backend.Handle(s.Backend, rpc.RaftLeave, s.raftLeave)
	backend.Handle(s.Backend, rpc.RaftHistory, s.raftHistory)
	backend.Handle(s.Backend, rpc.RaftForks, s.raftForks)
	backend.Handle(s.Backend, rpc.RaftSum, s.raftSum)
	backend.Handle(s.Backend, rpc.RaftCompare, s.raftCompare)
	backend.Handle(s.Backend, rpc.RaftConfiguration, s.raftConfiguration)
	backend.Handle(s.Backend, rpc.RaftRemovePeer, s.raftRemovePeer)
	backend.Handle(s.Backend, rpc.RaftTransferLeader, s.raftTransferLeader)
	backend.Handle(s.Backend, rpc.AutopilotGet, s.autopilotGet)
	backend.Handle(s.Backend, rpc.AutopilotSet, s.autopilotSet)
	backend.Handle(s.Backend, rpc.AutopilotHealth, s.autopilotHealth)
	backend.Handle(s.Backend, rpc.AutopilotState, s.autopilotState)
	backend.Handle(s.Backend, rpc.ObjectList, s.listObjects)
	handleExternal(s)
	handleKeys(s)
	handlePages(s)
	handleCA(s)
	s.streams[rpc.SnapshotSave.Name] = s.snapshotSave
	s.streams[rpc.SnapshotRestore.Name] = s.snapshotRestore
}

// ServeStream runs the handler for the named stream and returns when the stream ends.
func (s *Server) ServeStream(ctx context.Context, name string, c rpc.Stream) error {
	hold, ok := s.streams[name]
	if !ok {
		return fault.Because(fault.UnknownOperation,
			fault.Newf(fault.NotFound, "this server does not know the stream %q; it may run an older version than the caller", name))
	}
	return hold(ctx, c)
}

// LeaderID returns the node ID of the leader, or "" if there is none.
func (s *Server) LeaderID() string { return s.Store.LeaderID() }
