package enrolops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/identity"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

// revokeClients revokes client agents for an authorized caller, and leaves their invitations open. It holds the lock throughout, so
// one rotation of the gossip key covers them all.
func (s *Ops) revokeClients(ctx context.Context, in *rpc.RevokeRequest) (*rpc.RevokeReply, error) {
	if in.Node != "" || in.Site != "" {
		return nil, fault.Newf(fault.Invalid, "specify only one of Node, Site and KeepInvitationOf")
	}
	id, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer s.end()
	clients, err := s.findClients(id, in.KeepInvitationOf)
	if err != nil {
		return nil, err
	}
	revoked := trust.RevokingClients(backend.Keep(clients, func(m *trust.Machine) bool { return m.Revoked.IsZero() }), time.Now())
	out := s.describeRevocation(id, trust.RevokingClients(clients, time.Now())) // a repeated command gets the same reply
	if err := s.commit(ctx, revoked); err != nil {
		return nil, err
	}
	s.Log.Info("revoked client agents, and kept their invitations", zap.Strings("nodes", out.Machines))
	if err := s.deleteRevokedTokens(ctx); err != nil {
		return nil, err
	}
	registered := backend.Keep(out.Machines, func(name string) bool {
		_, ok := s.Store.State().Node(name)
		return ok
	})
	return out, concurrently(registered, func(name string) error {
		node := &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: name}}
		_, err := rpc.Call(authz.Trusted(ctx), s.Backend, rpc.CatalogDeregister, node)
		return err
	})
}

// findClients returns the site's records of client agents with the given names, including revoked ones. It fails if a name is
// unknown, or belongs to a server.
func (s *Ops) findClients(id *identity.State, names []string) (clients []*trust.Machine, _ error) {
	found := map[string]bool{}
	for _, name := range names {
		found[catalog.Fold(name)] = false
	}
	var servers []string
	for m := range id.Ledger.Machines() {
		name := catalog.Fold(m.Name)
		switch _, wanted := found[name]; {
		case !wanted || m.Site != id.Self.Site:
		case !m.Server:
			found[name], clients = true, append(clients, m)
		case !id.Ledger.IsRevoked(m):
			servers = append(servers, m.Name)
		}
	}
	if slices.Sort(servers); len(servers) > 0 {
		return nil, fault.Newf(fault.Conflict, "nothing was revoked, because -keep-invitation is only for client agents: "+
			"revoke these servers without it: %s", backend.SomeOf(servers))
	}
	var unknown []string
	for _, name := range names {
		if !found[catalog.Fold(name)] {
			unknown = append(unknown, fmt.Sprintf("%.140q", name))
		}
	}
	if len(unknown) > 0 {
		return nil, fault.Newf(fault.NotFound, `nothing was revoked, because datacenter %s has no enrolled client agent %s: `+
			`see "consul machines", or give its -datacenter`, s.Config.Datacenter, backend.SomeOf(unknown))
	}
	return clients, nil
}
