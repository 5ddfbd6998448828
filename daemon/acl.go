package daemon

import (
	"context"
	"path/filepath"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/guard"
	"consul.internal/agent/readcache"
	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/server/aclops"
	"consul.internal/server/replication"
	"consul.internal/view"
)

// agentTokens returns the agent's configured tokens. enabled is whether ACLs were on at startup.
func agentTokens(enabled bool, s *configs.Settings) map[tokens.Kind]string {
	if !enabled {
		return nil // without ACLs the tokens have no use, so never expose them
	}
	t := &s.ACL.Tokens
	return map[tokens.Kind]string{
		tokens.Default: t.Default, tokens.Agent: t.Agent, tokens.Recovery: t.AgentRecovery,
		tokens.Replication: t.Replication, tokens.DNS: t.DNS, tokens.FileService: t.ConfigFileService,
	}
}

func resolverConfig(s *configs.Settings) acl.ResolverConfig {
	return acl.ResolverConfig{
		Options:    acl.Options{DefaultAllow: s.ACL.DefaultAllow(), KeyListPolicy: s.ACL.KeyListPolicy},
		Datacenter: s.Node.Datacenter,
		// A token is cached together with its policies and roles, so the shortest TTL applies.
		TTL:        min(s.ACL.TokenTTL, s.ACL.PolicyTTL, s.ACL.RoleTTL),
		DownPolicy: s.ACL.DownPolicy,
	}
}

// replicatedSoon is how long to cache a token that the primary datacenter resolved, if token replication is on. By then a valid
// token has been replicated, so a longer TTL would only keep deleted tokens working. The TTL plus one round trip stays under a
// second.
const replicatedSoon = 500 * time.Millisecond

// primaryTokens returns a resolver that asks the primary datacenter for tokens that this server does not have. It returns nil if
// ACLs are disabled. Servers in the primary need the resolver too, because a promotion can turn their datacenter into a secondary.
func (d *Daemon) primaryTokens() (*acl.Resolver, error) {
	s := d.settings
	if !s.ACL.Enabled {
		return nil, nil
	}
	cfg := resolverConfig(s)
	cfg.CacheBytes = d.plan.Tokens
	if s.ACL.TokenReplication || s.Node.PrimaryDatacenter == s.Node.Datacenter {
		cfg.TTL, cfg.DownPolicy = min(cfg.TTL, replicatedSoon), acl.DownDeny
	}
	primary := replication.TokenSource(func() *replication.Replicator { return d.srv.Replicator })
	return acl.NewResolver(cfg, aclops.AskPrimary(primary, d.primary))
}

// setDefaultPolicy applies acl.default_policy on reload. It does nothing if s disables ACLs: they
// stay enabled until restart, and a missing configuration file must not open up the cluster.
func (d *Daemon) setDefaultPolicy(s *configs.Settings) {
	if d.guard != nil && s.ACL.Enabled {
		d.guard.SetDefault(s.ACL.DefaultAllow())
	}
}

// openGuard creates the agent's ACL enforcement (d.guard) if ACLs are enabled.
func (d *Daemon) openGuard() (err error) {
	s := d.settings
	if !s.ACL.Enabled {
		return nil
	}
	deps := guard.Deps{Tokens: d.tokens, Caller: d.caller, DryRun: d.dryRun, TokenUses: d.local.TokenUses, Primary: d.currentPrimary}
	if d.srv != nil {
		deps.Server = d.srv
	}
	cfg := guard.Config{
		Node: s.Node.Name, Datacenter: s.Node.Datacenter, PrimaryDatacenter: s.Node.PrimaryDatacenter,
		Server: s.Server.Enabled, Branch: d.inBranch(), DNS: len(s.DNS.Addrs) > 0, TokenReplication: s.ACL.TokenReplication,
		Persistent: d.tokens.Persists(), Resolver: resolverConfig(s),
	}
	if d.keeper != nil {
		cfg.EnrolledToken = d.keeper.State().Self.Accessors.Agent
	}
	d.guard, err = guard.New(cfg, deps)
	if err == nil {
		d.onClose("tokens", d.guard.Close)
	}
	return err
}

// cacheTokens returns the functions by which cached reads resolve tokens. They read d.guard at call time, because it is created later.
func (d *Daemon) cacheTokens() readcache.Tokens {
	if !d.settings.ACL.Enabled {
		return readcache.Tokens{}
	}
	return readcache.Tokens{
		Principal: func(ctx context.Context, secret string) (*acl.Principal, error) {
			return d.guard.Principal(ctx, secret)
		},
		Offline: func(ctx context.Context, secret string) (*acl.Principal, error) { return d.guard.Offline(ctx, secret) },
		Refused: func(secret string, blocked bool) { d.guard.Refused(secret, blocked) },
	}
}

// pushedNames returns what lets cached reads follow the views.
func (d *Daemon) pushedNames() readcache.Pushed {
	p := readcache.Pushed{Views: d.views.all, HasRoom: d.views.budget.IsHalfEmpty, Trust: readcache.MaxTrust}
	if d.settings.ACL.Enabled {
		p.DNSToken, p.Trust = d.tokens.DNS, min(p.Trust, resolverConfig(d.settings).TTL)
	}
	return p
}

// dnsTokenChanged restarts all name subscriptions with the new DNS token. It also runs on every
// reload and when other tokens change; in those cases it must keep the last known answers.
func (d *Daemon) dnsTokenChanged() {
	done, _ := d.views.tokenMu.Acquire(context.Background()) // serialize changes, so that the latest token wins
	defer done()
	secret, owner := d.tokens.DNSWithOwner()
	other := owner != d.views.owner
	d.views.owner = owner
	if other {
		// Names saved during the switch may have been read with either token, so give them no owner.
		d.views.setOwner(tokens.Nobody)
		defer d.views.setOwner(d.ownerOf(owner))
	}
	token := view.Token{Secret: secret, Renewed: !other}
	if d.views.names != nil {
		d.views.names.SetToken(token)
	}
	if d.dnsRights != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second) // watchRights retries after a timeout
		defer cancel()
		d.dnsRights.Apply(ctx)
	}
	d.views.all.SetToken(token)
	d.views.all.Reauthorize(context.Background()) // SetToken does not restart name index subscriptions
	if other {
		d.views.queries.Forget(d.ownerOf(owner))
	}
}

// viewsFile returns the path of a file in viewsDir, or "" if there is no data directory.
func (d *Daemon) viewsFile(name string) string {
	if dir := d.viewsDir(); dir != "" {
		return filepath.Join(dir, name)
	}
	return ""
}

// viewsDir returns the directory where views are persisted, or "" if there is no data directory.
func (d *Daemon) viewsDir() string {
	if d.settings.Paths.DataDir == "" {
		return ""
	}
	return filepath.Join(d.settings.Paths.DataDir, "views")
}

// tokenOwner returns the owner of the names that the DNS token reads.
func (d *Daemon) tokenOwner() string {
	_, owner := d.tokens.DNSWithOwner()
	return d.ownerOf(owner)
}

// ownerOf returns tokens.Owner(secret), or "" if ACLs are disabled.
func (d *Daemon) ownerOf(secret string) string {
	if !d.settings.ACL.Enabled {
		return ""
	}
	return tokens.Owner(secret)
}
