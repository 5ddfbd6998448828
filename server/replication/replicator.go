// Package replication copies the primary datacenter's objects, and changes the primary.
//
// The leader of a secondary datacenter runs one blocking query for each entry of kinds.go (pull.go). All of them go through Source,
// which fails them unless the primary holds the data that were copied before. An empty primary thus deletes nothing.
//
// A promotion is a signed record with a generation, and the highest one wins. The promoted datacenter first sends a trial to all
// others, to learn who would follow and which kinds they hold (promote.go). If the former primary answers, the promotion is a
// handover: that primary follows first and stops taking writes, and is then copied once more, so nothing is lost. Otherwise the
// promotion is stored at once. Leaders exchange their records (promotion_spread.go), and follow a newer one if they can verify its
// token, or if their own primary vouches for it (promotion_follow.go). A datacenter whose primary has changed saves the objects that
// the new one lacks to a file before it replaces them (unreplicated.go).
package replication

import (
	"consul.internal/internal/logx"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/zoneops"
)

// Replicator has the handlers and the leader tasks of replication and promotions.
type Replicator struct {
	*backend.Backend
	deps           Deps
	source         Source
	replications   replicationStatuses
	aclReplication aclReplicationStatus
	replicaMemory  replicaMemory
	unreplicated   unreplicatedFile
	promotions     promotions
	keyWarning     logx.Throttle // see warnOfKeys
}

// Deps are all required.
type Deps struct {
	Zones    *zoneops.Ops // orders the writes of DNS zones
	Clusters Clusters
}

// New registers the handlers at b, and lets the Replicator guard all others.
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
