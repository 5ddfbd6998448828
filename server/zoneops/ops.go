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

// Ops has the handlers and the leader tasks of DNS zones.
type Ops struct {
	*backend.Backend
	deps       Deps
	commitLock backend.Lock // see LockZones
	zoneLocks  zoneLocks
	uploads    uploads
	copier     *zonecopy.Copier
}

// Deps are all required. Apart from Dial, they serve the warnings about zones that some agent or name server would not get.
type Deps struct {
	// Dial connects to the primary of a secondary zone by TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// TransfersDomain reports whether dns_config.transfer gives the agent's domain to secondaries.
	TransfersDomain func() bool
	// DNSToken returns the token by which this server answers DNS.
	DNSToken func() string
	// Subscribers returns the rights of the agents that follow the list of zones here, by node.
	Subscribers func() map[string]view.Filter
	// Federated returns the remote datacenters, and Mirror the status of this server's view of one.
	Federated func() []string
	Mirror    func(datacenter string) view.MirrorStatus
}

// New registers the handlers at b.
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
