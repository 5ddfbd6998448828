package daemon

import (
	"context"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/federation/setupcheck"
	"consul.internal/model/reach"
	"consul.internal/rpc"
	"consul.internal/view"
)

// newSetupChecker creates the component that diagnoses the agent's set-up. Its callbacks refer to components that are created later.
func (d *Daemon) newSetupChecker() *setupcheck.Checker {
	s := d.settings
	cfg := setupcheck.Config{
		Node: s.Node.Name, ID: d.nodeID, Datacenter: s.Node.Datacenter, Server: s.Server.Enabled, Enrolled: d.keeper != nil,
		Expect: s.Server.BootstrapExpect, UsesTLS: d.tls.InternalRPC.Outgoing(), ServerPort: s.Ports.Server,
		LAN: lanConfig(s, d.nodeID).Gossip.Advertise,
	}
	if s.Server.Enabled && s.Ports.SerfWAN > 0 {
		cfg.WAN = wanConfig(s, d.nodeID).Gossip.Advertise
	}
	return setupcheck.New(cfg, setupcheck.Deps{
		Pools: d.pools.SetupFacts, Servers: d.pools.SetupServers, Member: d.pools.MemberPort, Links: d.federationLinks,
		OpenPort: d.pools.OpenPort,
		Contact:  func(datacenter, addr string) reach.Contact { return d.mux.Contact(datacenter, addr) },
		Mirror:   func(datacenter string) view.MirrorStatus { return d.views.all.Status(datacenter) },
		Leader:   func() bool { return d.hasLeader()() },
		Settings: d.sharedSettings, Caller: func(id string) rpc.Caller {
			if id == "" {
				return d.router
			}
			return d.router.To(id)
		},
	})
}

// sharedSettings returns the settings that this agent's peers compare with their own.
func (d *Daemon) sharedSettings(ctx context.Context) rpc.SharedSettings {
	s := d.latest.Load()
	out := rpc.SharedSettings{ACL: rpc.ACLsOff}
	for _, domain := range []string{d.settings.DNS.Domain, d.settings.DNS.AltDomain} {
		out.Domains = append(out.Domains, strings.ToLower(strings.Trim(domain, ".")))
	}
	out.Domains = slices.DeleteFunc(out.Domains, func(domain string) bool { return domain == "" })
	if d.srv != nil && d.srv.PromotionsInForce() == nil {
		out.Primary = d.srv.Primary()
	}
	if !d.settings.ACL.Enabled {
		return out
	}
	out.ACL = rpc.ACLsOpen
	if !s.ACL.DefaultAllow() && !d.anonymousReadsNames(ctx) {
		out.ACL = rpc.ACLsClosed
	}
	return out
}

func (d *Daemon) anonymousReadsNames(ctx context.Context) bool {
	who, err := d.guard.Offline(ctx, "")
	return err == nil && who.Authorizer.Lacks(
		acl.Permission{Resource: acl.Service, Access: acl.Read, Scope: acl.AnyName},
		acl.Permission{Resource: acl.Node, Access: acl.Read, Scope: acl.AnyName},
	) == nil
}
