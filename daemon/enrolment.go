package daemon

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/federation/border"
	"consul.internal/gossip"
	"consul.internal/httpapi"
	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/tlsx"
	"consul.internal/model/reach"
	"consul.internal/model/trust"
)

// enrolment is the state of an agent with identity_dir. Without that key all fields are zero.
type enrolment struct {
	identityDir      string
	keeper           *identity.Keeper
	identityChanged  chan struct{}
	localSecret      *identity.LocalSecret
	root             *httpapi.Root
	gate             *border.Gate // on servers only
	lanKeys, wanKeys *gossip.ManagedKeys
}

// loadIdentity reads identity_dir, before any component needs the certificate, the gossip keys or the tokens.
func (d *Daemon) loadIdentity() (err error) {
	s := d.settings
	if s.Paths.IdentityDir == "" {
		return nil
	}
	d.identityDir, d.identityChanged = s.Paths.IdentityDir, make(chan struct{}, 1)
	d.lanKeys, d.wanKeys = new(gossip.ManagedKeys), new(gossip.ManagedKeys)
	if d.keeper, err = identity.New(s.Paths.IdentityDir, d.log.Named("enrolment"), d.applyIdentity); err != nil {
		return err
	}
	id := d.keeper.State()
	d.localSecret = identity.NewLocalSecret(&id.Self)
	d.root = &httpapi.Root{
		Secret: d.localSecret.Secret, ReadOnly: func() string { return d.keeper.State().Secrets().ReadOnly },
		Expire: func(secret string) { d.guard.Expire(secret) }, // d.guard is set before HTTP opens
	}
	if d.root.Rights, err = acl.Root(id.Self.Name); err != nil {
		return err
	}
	d.settings, err = s.WithIdentity(id.Identity)
	return err
}

// saveLocalSecret saves this run's secret for root's commands, along with the addresses to which they may send it.
func (d *Daemon) saveLocalSecret(ctx context.Context, listeners []net.Addr) {
	if d.keeper == nil {
		return
	}
	for _, addr := range listeners {
		d.localSecret.Addresses = append(d.localSecret.Addresses, addr.String())
	}
	save := func() error { return d.localSecret.Save(d.identityDir) }
	if err := save(); err != nil {
		d.log.Warn("could not save the local secret, so root's commands have only the rights of their token; retrying. "+
			"Check the disk and the permissions of identity_dir", zap.Error(err))
		d.wg.Go(func() { durable.Retry(ctx, save) })
	}
}

func (d *Daemon) applyIdentity(id *trust.Identity, certificates *tlsx.Identity) {
	d.tls.InternalRPC.SetIdentity(certificates)
	for reason, n := range d.tls.CloseRefused() {
		d.log.Info("Closed connections after a revocation or the retirement of a root", zap.Int("connections", n), zap.String("reason", reason))
	}
	if err := errors.Join(d.lanKeys.Set(id.Ledger.LAN.Keys), d.wanKeys.Set(id.Ledger.WAN.Keys)); err != nil {
		d.log.Error("could not use the gossip keys that the servers have sent", zap.Error(err))
	}
	notify.Signal(d.identityChanged)
}

// followSecrets applies each new identity's secrets until ctx is done. A change of a token may wait for the primary datacenter, so
// it must not happen in applyIdentity, where it would hold up revocations.
//
// It also renews the file "token" of "consul enroll -dir". The package's agent cannot write root's file, so root's commands renew
// that themselves.
func (d *Daemon) followSecrets(ctx context.Context) {
	path, failing := identity.TokenFileBeside(d.identityDir), false
	for {
		select {
		case <-d.identityChanged:
			d.applySecrets(d.keeper.State().Identity)
		case <-durable.RetryTimer(failing):
		case <-ctx.Done():
			return
		}
		err := identity.RenewTokenFile(path, d.keeper.State().Identity)
		if err != nil && !failing {
			d.log.Warn("could not write the machine's new read-only token; retrying. Check the disk and the permissions",
				zap.String("file", path), zap.Error(err))
		}
		failing = err != nil
	}
}

// applySecrets makes the agent use the current secrets of the machine's tokens.
func (d *Daemon) applySecrets(id *trust.Identity) {
	first, now := id.Derived(), id.Secrets()
	renewed := map[string]string{first.Agent: now.Agent, first.DNS: now.DNS, first.ReadOnly: now.ReadOnly, first.Replication: now.Replication}
	d.tokens.Renew(renewed)
}

// ownTokens returns the configured tokens.
// The enrolment supplies the missing tokens, identified by their original secrets; see applySecrets.
func (d *Daemon) ownTokens(s *configs.Settings) map[tokens.Kind]string {
	all := agentTokens(d.settings.ACL.Enabled, s)
	if d.keeper == nil {
		return all
	}
	id := d.keeper.State()
	t := id.Derived()
	for kind, secret := range map[tokens.Kind]string{tokens.Agent: t.Agent, tokens.FileService: t.Agent, tokens.DNS: t.DNS} {
		// In an existing cluster, a default token continues to apply to these kinds.
		if all[kind] == "" && (all[tokens.Default] == "" || !id.Ledger.Adopted) {
			all[kind] = secret
		}
	}
	if !id.Ledger.Adopted { // an existing cluster may have given rights to the anonymous token
		all[tokens.Containers] = t.Agent
	}
	all[tokens.Replication] = cmp.Or(all[tokens.Replication], t.Replication)
	return all
}

// livePorts is Pools.LivePorts without the servers that have founded another cluster. Such a server goes on answering the probes for
// its name, so gossip lists it with its former tags.
func (d *Daemon) livePorts() []string {
	return slices.DeleteFunc(d.pools.LivePorts(), func(addr string) bool {
		return d.mux.Contact(d.settings.Node.Datacenter, addr).Outcome == reach.OtherCluster
	})
}

// openKeeper starts the renewals, after the pools are open.
func (d *Daemon) openKeeper(life context.Context) {
	if d.keeper == nil {
		return
	}
	deps := identity.Deps{
		Caller: d.router, Dial: d.mux.DialTCP, Servers: d.pools.ServerAddresses, HasLeader: d.hasLeader(), Primary: d.primary, Audit: d.audit,
		LivePorts: d.livePorts, SilentPorts: d.pools.SilentPorts,
		JoinHosts: func(wan bool) []string { return d.pools.JoinHosts(wan, uint16(d.settings.Ports.Server)) },
		Rejoin: func(ctx context.Context, datacenter string, addrs []string) error {
			if !d.present.Load() {
				return fault.Newf(fault.Unavailable, "this agent is starting or leaving, and joins no pool")
			}
			return d.pools.Rejoin(ctx, datacenter, addrs)
		},
	}
	if d.srv != nil {
		deps.Hubs, deps.DialHub, deps.Secrets = d.settings.Federation.Link, d.paths.Links().DialHub, d.srv.Enrolment.Secrets
		deps.AheadOfLeader, deps.OldTokens = d.srv.Enrolment.AheadOfLeader, d.srv.Enrolment.OldTokens
		deps.HubAddresses, deps.DataLost = d.paths.Links().HubAddresses, d.srv.Enrolment.DataLost
		d.wg.Go(func() { d.srv.Enrolment.Run(life) })
		own := d.keeper.State().Derived().DNS
		d.wg.Go(func() { d.srv.Enrolment.BorrowDNSToken(life, func(secret string) { d.tokens.Substitute(own, secret) }) })
	}
	d.wg.Go(func() { d.followSecrets(life) })
	d.keeper.Open(life, deps)
	d.onClose("renewals", d.keeper.Close)
}

// enrolmentStatus returns the keeper's status. If no running server belongs to a cluster, it adds the servers that they are waiting for.
// A server that answers only at its server port is not missing, and may well have a cluster.
func (d *Daemon) enrolmentStatus() trust.Status {
	status := d.keeper.Status()
	if waiting := d.pools.AwaitingBootstrap(); waiting != nil && !d.keeper.GossipFails() {
		status.Awaited = d.keeper.State().Ledger.Awaited(status.Machine.Site, waiting)
	}
	return status
}

// leadEnrolment is the leader's enrolment task. It needs the members of both pools.
func (d *Daemon) leadEnrolment(ctx context.Context) {
	if d.pools.Routed(ctx) {
		d.srv.Enrolment.Lead(ctx)
	}
}
