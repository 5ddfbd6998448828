package server

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/mesh/authority"
	"consul.internal/model/history"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/checkers"
	"consul.internal/server/zonecopy"
	"consul.internal/store"
	"github.com/hashicorp/go-memdb"
)

// Server handles RPC operations against the local store.
type Server struct {
	*authz.Authorizer // authorizes each request by its token

	cfg            Config
	deps           Deps
	store          *store.Store
	handlers       map[string]handler
	streams        map[string]streamHandler
	coordinates    coordinateBuffer
	aclReplication aclReplicationStatus
	overviews      overviewCache
	authority      *authority.Authority
	// replications tracks the progress of replication from the primary datacenter.
	replications  replicationStatuses
	source        source
	replicaMemory replicaMemory
	uncopied      uncopiedFile
	promotions    promotions
	zoneTurn      chan struct{} // see lockZones
	chainTurn     chan struct{} // held while an entry of configentry.ChainKinds is checked and written
	zoneLocks     zoneLocks
	uploads       uploads
	copier        *zonecopy.Copier
	checkers      *checkers.Duty
	keyWarning    logx.Throttle // see copyTSIGKeys
	// unnamedSessions counts the open sessions of subscribeByStream.
	unnamedSessions atomic.Int64
	// followed is nil unless this Server answers for a followed datacenter; see Serve.
	followed *Followed
}

// handler performs an operation, with its request and reply as untyped pointers.
type handler func(ctx context.Context, in, out any) error

// streamHandler serves a stream until it ends.
type streamHandler func(ctx context.Context, c rpc.Stream) error

// New returns a Server that performs operations on deps.Store.
func New(cfg Config, deps Deps) *Server {
	cfg.SessionTTLMin = cmp.Or(cfg.SessionTTLMin, kv.MinTTL)
	s := &Server{cfg: cfg, deps: deps, store: deps.Store, handlers: map[string]handler{}, streams: map[string]streamHandler{}}
	s.source.s, s.source.deciding = s, make(turn, 1)
	s.replicaMemory.editing, s.uncopied.writing = make(turn, 1), make(turn, 1)
	s.chainTurn = make(chan struct{}, 1)
	s.zoneTurn, s.uploads.byKey = make(chan struct{}, 1), map[uploadKey]*upload{}
	s.Authorizer = authz.New(authz.Config{
		Enabled: cfg.ACL.Enabled, Datacenter: cfg.Datacenter, Initial: cfg.ACL.InitialManagement, WouldDeny: cfg.ACL.WouldDeny,
		Options: acl.Options{DefaultAllow: cfg.ACL.DefaultAllow, KeyListPolicy: cfg.ACL.KeyListPolicy}, IsPrimary: s.isPrimary,
	}, deps.Store, deps.Primary)
	s.copier = s.newCopier()
	s.registerHandlers()
	return s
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
	queryOps      struct{ *Server }
	configOps     struct{ *Server }
)

// registerHandlers populates s.handlers and s.streams.
func (s *Server) registerHandlers() {
	catalog, health, status := catalogOps{s}, healthOps{s}, statusOps{s}
	handle(s, rpc.CatalogRegister, catalog.register)
	handle(s, rpc.CatalogDeregister, catalog.deregister)
	handle(s, rpc.CatalogHeartbeat, catalog.heartbeat)
	handle(s, rpc.CatalogSync, catalog.sync)
	handle(s, rpc.CatalogDatacenters, catalog.datacenters)
	handle(s, rpc.CatalogNodes, catalog.nodes)
	handle(s, rpc.CatalogServices, catalog.services)
	handle(s, rpc.CatalogService, catalog.service)
	handle(s, rpc.CatalogNode, catalog.node)
	handle(s, rpc.CatalogInventory, catalog.inventory)
	handle(s, rpc.CatalogOverview, catalog.overview)
	handle(s, rpc.CatalogAssignVirtual, catalog.assignVirtual)
	handle(s, rpc.OperatorUsage, catalog.usage)
	handle(s, rpc.HealthService, health.service)
	handle(s, rpc.HealthNode, health.node)
	handle(s, rpc.HealthChecks, health.checks)
	handle(s, rpc.HealthState, health.state)
	coordinate := coordinateOps{s}
	handle(s, rpc.CoordinateUpdate, coordinate.update)
	handle(s, rpc.CoordinateNodes, coordinate.nodes)
	handle(s, rpc.CoordinateNode, coordinate.node)
	handle(s, rpc.CoordinateDatacenters, coordinate.datacenters)
	handle(s, rpc.StatusLeader, status.leader)
	handle(s, rpc.StatusPeers, status.peers)

	pool, raft, autopilot, snapshot := poolOps{s}, raftOps{s}, autopilotOps{s}, snapshotOps{s}
	handle(s, rpc.PoolKeyring, pool.keyring)
	handle(s, rpc.PoolForceLeave, pool.forceLeave)
	handle(s, rpc.PoolFlushDNS, pool.flushDNS)
	handle(s, rpc.PoolPing, pool.ping)
	handle(s, rpc.PoolConnected, pool.connected)
	handle(s, rpc.OperatorDisconnected, pool.disconnected)
	handle(s, rpc.ForgetDatacenter, pool.forget)
	handle(s, rpc.AcceptDatacenter, s.acceptDatacenter)
	handle(s, rpc.FederationStatus, pool.federationStatus)
	handle(s, rpc.FederationOverview, s.federationOverview)
	handle(s, rpc.RaftPledge, raft.pledge)
	handle(s, rpc.RaftStats, raft.stats)
	handle(s, rpc.RaftDemote, raft.demote)
	handle(s, rpc.RaftLeave, raft.leave)
	handle(s, rpc.RaftSum, raft.sum)
	handle(s, rpc.RaftCompare, raft.compare)
	handle(s, rpc.RaftConfiguration, raft.configuration)
	handle(s, rpc.RaftRemovePeer, raft.removePeer)
	handle(s, rpc.RaftTransferLeader, raft.transferLeader)
	handle(s, rpc.AutopilotGet, autopilot.get)
	handle(s, rpc.AutopilotSet, autopilot.set)
	handle(s, rpc.AutopilotHealth, autopilot.health)
	handle(s, rpc.AutopilotState, autopilot.state)
	handleQueries(s, queryOps{s})
	handleDrains(s, drainOps{s})
	handleExternal(s)
	handleZones(s, zoneOps{s})
	handleTSIG(s, tsigOps{s})
	handleKeys(s)
	handlePages(s)
	handleCA(s)
	handleConfigEntries(s, configOps{s})
	handleACLs(s, aclOps{s})
	handlePromotions(s)
	s.streams[rpc.ViewSubscribe.Name] = s.subscribeByStream
	s.streams[rpc.SnapshotSave.Name] = snapshot.save
	s.streams[rpc.SnapshotRestore.Name] = snapshot.restore
}

// Handler performs an operation.
type Handler[Req, Resp any] = func(context.Context, *Req) (*Resp, error)

// handle registers fn as the handler of m.
func handle[Req, Resp any](s *Server, m rpc.Method[Req, Resp], fn Handler[Req, Resp]) {
	if m.Where != rpc.InTarget {
		fn = primaryWrite(s, m, fn)
	}
	s.handlers[m.Name] = func(ctx context.Context, in, out any) error {
		req, ok := in.(*Req)
		if !ok {
			return fault.Newf(fault.Invalid, "bug: %s was called with a request of type %T, not %T; please report this", m.Name, in, req)
		}
		reply, ok := out.(*Resp)
		if !ok {
			return fault.Newf(fault.Invalid, "bug: %s was called with a reply of type %T, not %T; please report this", m.Name, out, reply)
		}
		done, err := fn(ctx, req)
		if err != nil {
			return err
		}
		*reply = *done
		return nil
	}
}

// Call performs an operation in this process. It implements rpc.Caller.
func (s *Server) Call(ctx context.Context, name string, in, out any) error {
	m, ok := s.handlers[name]
	if !ok {
		return fault.Newf(fault.NotFound, "this server does not know the operation %q; it may run an older version than the caller", name)
	}
	if s.cfg.ACL.Enabled && rpc.ReadOf(in) == nil {
		ctx = history.WithAuthor(ctx)
	}
	return m(ctx, in, out)
}

// ServeStream runs the handler for the named stream and returns when the stream ends.
func (s *Server) ServeStream(ctx context.Context, name string, c rpc.Stream) error {
	hold, ok := s.streams[name]
	if !ok {
		return fault.Newf(fault.NotFound, "this server does not know the stream %q; it may run an older version than the caller", name)
	}
	return hold(ctx, c)
}

// checkDatacenter returns an error if a request is for another datacenter. The router sends
// such requests elsewhere, so one that arrives here was misrouted. It also applies checkData.
func (s *Server) checkDatacenter(t rpc.Target) error {
	if t.Datacenter != "" && t.Datacenter != s.cfg.Datacenter {
		return fault.Newf(fault.NoRoute, "No path to datacenter")
	}
	return s.checkData(t)
}

// write applies a change and waits up to RPCHoldTimeout for its raft log entry. It does not wait
// for a leader to be elected.
func (s *Server) write(ctx context.Context, apply func(context.Context) (uint64, error)) error {
	_, err := s.writeAt(ctx, apply)
	return err
}

// writeAt is like write but also returns the index of the log entry.
func (s *Server) writeAt(ctx context.Context, apply func(context.Context) (uint64, error)) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.RPCHoldTimeout)
	defer cancel()
	return apply(ctx)
}

// verifyLeader returns an error unless a quorum confirms within RPCHoldTimeout that this server
// is the leader.
func (s *Server) verifyLeader(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, s.cfg.RPCHoldTimeout)
	defer cancel()
	err := s.store.VerifyLeader(bounded)
	if err != nil && ctx.Err() != nil {
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	return err
}

// lookUp returns the object that a write is about, or nil. Before it returns nil, it makes sure that this server has applied
// all writes, which a follower and a new leader may not have.
func lookUp[T any](ctx context.Context, s *Server, get func() *T) (*T, error) {
	if found := get(); found != nil {
		return found, nil
	}
	if err := s.verifyLeader(ctx); err != nil {
		return nil, err
	}
	return get(), nil
}

// LeaderID returns the node ID of the leader, or "" if there is none.
func (s *Server) LeaderID() string { return s.store.LeaderID() }

// read is like watch, but also gives the callback a Filter for the request's token. A blocking
// query returns early if the token's permissions change, because its result may then differ.
func (s *Server) read(ctx context.Context, opts *rpc.ReadOptions, meta *rpc.ReadMeta,
	run func(ws memdb.WatchSet, v *authz.Filter) (uint64, error)) error {
	var rights *string // fingerprint of the token's rules when the read began
	var changed uint64 // state index at which a change to the rules was observed
	return s.watch(ctx, opts, meta, func(ws memdb.WatchSet) (uint64, error) {
		at := s.store.State().Index()
		v, err := s.Filter(ctx, opts.Target)
		if err != nil {
			return 0, err
		}
		if rights == nil {
			rights = &v.Rules
		} else if *rights != v.Rules {
			changed = at
		}
		index, err := run(ws, v)
		meta.Filtered = v.Removed && !v.HidesRemovals()
		return max(index, changed), err
	})
}

// watch executes a read with the consistency that opts requests. The run callback must add what it
// reads to ws and return its result's index. For a blocking query, watch reruns the callback on
// every change to that data, until the index exceeds opts.MinIndex or the wait time elapses.
//
// A default-consistency read is valid if the leader still holds its lease afterwards. Without a
// lease, a quorum must confirm leadership before the read.
func (s *Server) watch(ctx context.Context, opts *rpc.ReadOptions, meta *rpc.ReadMeta, run func(ws memdb.WatchSet) (uint64, error)) error {
	if err := s.checkDatacenter(opts.Target); err != nil {
		return err
	}
	if s.store.AwaitsData() {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	anyServer := opts.Cached || s.followed != nil || opts.Consistency == rpc.Stale &&
		(opts.MaxStale == 0 || s.store.Age() <= opts.MaxStale)
	confirmed := anyServer
	if !anyServer && (opts.Consistency == rpc.Consistent || !s.store.HasLease()) {
		if err := s.verifyLeader(ctx); err != nil {
			return err
		}
		confirmed = true
	}
	wait := waiter{max: s.maxWait(opts)}
	defer wait.stop()
	policy := s.DefaultChanged()
	for {
		var ws memdb.WatchSet // a nil set records nothing
		if opts.MinIndex > 0 {
			ws = memdb.NewWatchSet()
		}
		otherPolicy := policy != s.DefaultChanged() // a new default policy can change the result without changing the index
		if s.cfg.ACL.Enabled {
			s.store.State().ACLs(ws).Stamp() // wake the query when ACLs change
			ws.Add(policy)
		}
		restored := s.store.State().Restored()
		if err := s.checkData(opts.Target); err != nil { // a restore may have ended the wait
			return err
		}
		index, err := run(ws)
		if restored != s.store.State().Restored() {
			continue // run may have read the state from before the restore
		}
		if !confirmed && !s.store.HasLease() { // the lease was lost during the read
			if err := s.verifyLeader(ctx); err != nil {
				return err
			}
			confirmed = true
			continue
		}
		if err != nil {
			return err
		}
		confirmed = anyServer
		meta.Index = max(index, restored, 1)
		// A secondary must not wait with an index of another cluster, or with one from before a disk was put back.
		setBack := opts.DataID != "" && !anyServer && (opts.MinIndex > max(s.store.Index(), meta.Index) ||
			opts.IndexOf != "" && opts.IndexOf != s.store.State().Cluster().ID)
		if opts.MinIndex == 0 || meta.Index > opts.MinIndex || otherPolicy || setBack {
			break
		}
		if wait.wait(ctx, ws) {
			continue
		}
		if ctx.Err() != nil {
			return fault.With(fault.Unavailable, context.Cause(ctx))
		}
		meta.NotModified = true
		break
	}
	meta.Consistency, meta.DataChecked = opts.Consistency, opts.DataID != ""
	if meta.DataChecked {
		meta.DataCluster = s.store.State().Cluster().ID
	}
	if meta.DataChecked && !anyServer {
		meta.DataIndex = s.store.Index()
	}
	meta.KnownLeader = s.store.LeaderAddr() != ""
	meta.LastContact = s.store.Age()
	if s.followed != nil {
		meta.Consistency, meta.LastContact = rpc.Stale, s.followed.Silence()
		meta.KnownLeader = meta.LastContact == 0
	}
	return nil
}

func (s *Server) maxWait(opts *rpc.ReadOptions) time.Duration {
	if opts.MinIndex == 0 {
		return s.cfg.MaxQueryTime // not a blocking query; unused
	}
	wait := opts.MaxWait
	if wait <= 0 {
		wait = s.cfg.DefaultQueryTime
	}
	wait = min(wait, s.cfg.MaxQueryTime)
	return wait + rand.N(wait/jitterFraction+1)
}

func hasMeta(have, want map[string]string) bool {
	for k, v := range want {
		if got, ok := have[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// required returns the error for a request that lacks a mandatory field.
func required(what string) error {
	return fault.With(fault.Invalid, fmt.Errorf("Must provide %s", what))
}
