package replication

import (
	"sync/atomic"

	"consul.internal/internal/logx"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/tablecopy"
	"consul.internal/server/zoneops"
)

// Replicator implements the RPC handlers and the leader tasks for replication and promotions.
type Replicator struct {
	*backend.Backend
	deps           Deps
	source         Source
	replications   replicationStatuses
	aclReplication aclReplicationStatus
	zonesCopied    atomic.Bool // this server has replicated the DNS zones since its start
	editingReplica backend.Lock
	unreplicated   unreplicatedFile
	promotions     promotions
	progress       struct{ tokens, policies, roles, entries tablecopy.Progress }
	keyWarning     logx.Throttle // rate-limits warnOfKeys
}

// Deps are the dependencies of a Replicator. All are required.
type Deps struct {
	Zones    *zoneops.Ops // serializes writes to DNS zones
	Clusters Clusters
}

// New returns a Replicator, registers its handlers with b, and installs it as b's Guard.
func New(b *backend.Backend, deps Deps) *Replicator {
	s := &Replicator{Backend: b, deps: deps}
	s.source.s, s.source.deciding = s, backend.NewLock()
	s.editingReplica, s.unreplicated.writing = backend.NewLock(), backend.NewLock()
	s.promotions.init()
	b.SetGuard(s)
	backend.Handle(b, rpc.StatusPrimary, s.primaryStatus)
	backend.Handle(b, rpc.ACLReplication, s.aclStatus)
	backend.Handle(b, rpc.AcceptDatacenter, s.acceptDatacenter)
	backend.Handle(b, rpc.Promote, s.promote)
	backend.Handle(b, rpc.PromotionExchange, s.exchangePromotions)
	backend.Handle(b, rpc.PromotionBase, s.promotionBase)
	return s
}

// Source returns the caller for the primary datacenter.
func (s *Replicator) Source() *Source { return &s.source }
