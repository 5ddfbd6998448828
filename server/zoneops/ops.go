// Package zoneops serves DNS zones, their TSIG keys, and DNS updates.
package zoneops

import (
	"context"
	"net"

	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/zonecopy"
	"consul.internal/view"
)

// Ops implements the RPC handlers and the leader tasks for DNS zones.
type Ops struct {
	*backend.Backend
	deps       Deps
	commitLock backend.Lock // serializes commits to all zones; see LockZones
	zoneLocks  zoneLocks
	uploads    uploads
	copier     *zonecopy.Copier
}

// Deps are the dependencies of Ops. All are required. Except for Dial, they are used only to warn that some agent or name server
// would not receive a zone.
type Deps struct {
	// Dial connects to the primary of a secondary zone by TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// TransfersDomain reports whether dns_config.transfer lets secondary name servers transfer the agent's domain.
	TransfersDomain func() bool
	// DNSToken returns the token that this server uses to answer DNS queries.
	DNSToken func() string
	// Subscribers returns the ACL filters of the agents that subscribe to the zone list at this server, by node name.
	Subscribers func() map[string]view.Filter
	// Federated returns the remote datacenters. Mirror returns the status of this server's view of a remote datacenter.
	Federated func() []string
	Mirror    func(datacenter string) view.MirrorStatus
}

// New returns an Ops and registers its handlers with b.
func New(b *backend.Backend, deps Deps) *Ops {
	s := &Ops{Backend: b, deps: deps, commitLock: backend.NewLock(), uploads: uploads{byKey: map[uploadKey]*upload{}}}
	backend.Handle(b, rpc.ZoneApply, s.apply)
	backend.Handle(b, rpc.ZoneDelete, s.delete)
	backend.Handle(b, rpc.ZoneAccept, s.changeSource("a held transfer was accepted", s.accept))
	backend.Handle(b, rpc.ZoneDetach, s.changeSource("a secondary zone was made writable", s.detach))
	backend.Handle(b, rpc.ZoneOvertake, s.changeSource("the serial of a DNS zone is above that of an earlier primary", s.overtake))
	backend.Handle(b, rpc.ZoneNotify, s.notify)
	backend.Handle(b, rpc.ZoneList, s.list)
	backend.Handle(b, rpc.ZoneRecords, s.records)
	backend.Handle(b, rpc.ZoneFetch, s.fetch)
	backend.Handle(b, rpc.ZoneUnanswered, s.unanswered)
	backend.Handle(b, rpc.TSIGCreate, s.changeKey(s.createKey))
	backend.Handle(b, rpc.TSIGDelete, s.changeKey(s.deleteKey))
	backend.Handle(b, rpc.TSIGList, s.listKeys)
	backend.Handle(b, rpc.ZoneUpdate, s.update)
	s.copier = s.newCopier()
	return s
}
