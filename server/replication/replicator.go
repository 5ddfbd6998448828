// Package replication replicates the primary datacenter's objects to secondaries, and promotes a new primary.
//
// The leader of a secondary datacenter runs one blocking query (pull.go) for each kind of object (kinds.go). All queries go through
// Source, which fails them if the primary's data ID has changed. A primary that has lost its data thus causes no deletions.
//
// A promotion is a signed record with a generation number, and the highest generation wins. The datacenter being promoted first
// sends a trial promotion to all others, to learn who would accept it and which kinds they hold (promote.go). If the former primary
// answers, the promotion is a handover: the former primary accepts it first and stops taking writes, and a final replication pass
// ensures that nothing is lost. Otherwise the promotion is stored at once.
//
// Leaders exchange their promotions (promotion_spread.go). They accept a newer promotion if they can verify its token, or if their
// current primary vouches for it (promotion_follow.go). After a change of primary, a datacenter saves the objects that the new
// primary lacks to a file before it overwrites them (unreplicated.go).
package replication

import (
	"consul.internal/internal/logx"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/zoneops"
)

// Replicator implements the RPC handlers and the leader tasks for replication and promotions.
type Replicator struct {
	*backend.Backend
	deps           Deps
	source         Source
	replications   replicationStatuses
	aclReplication aclReplicationStatus
	replicaMemory  replicaMemory
	unreplicated   unreplicatedFile
	promotions     promotions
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
	s.replicaMemory.editing, s.unreplicated.writing = backend.NewLock(), backend.NewLock()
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
