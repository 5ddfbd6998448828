package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/durable"
	"consul.internal/rpc"
	"consul.internal/server"
	"go.uber.org/zap"
)

// bootstrapReset is the file in the data directory where an operator writes the reset index to
// allow ACLs to be bootstrapped again.
const bootstrapReset = "acl-bootstrap-reset"

// takeReset returns the index in the bootstrapReset file and deletes the file, so that it works
// only once. It returns 0 if the file is missing or unusable.
func (d *Daemon) takeReset() uint64 {
	if d.settings.Paths.DataDir == "" {
		return 0
	}
	path := filepath.Join(d.settings.Paths.DataDir, bootstrapReset)
	text, err := os.ReadFile(path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			d.log.Error("could not read the file that allows another ACL bootstrap, so it is ignored; "+
				"check its owner and permissions", zap.String("file", path), zap.Error(err))
		}
		return 0
	}
	index, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil {
		d.log.Error("the file that allows another ACL bootstrap has no reset index; "+
			"write the number from the refused bootstrap into it", zap.String("file", path))
		return 0
	}
	if err := durable.Remove(path); err != nil {
		d.log.Error("could not remove the file that allows another ACL bootstrap, so it is ignored; "+
			"check its owner and permissions", zap.String("file", path), zap.Error(err))
		return 0
	}
	return index
}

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
		Options:    acl.Options{DefaultAllow: s.ACL.DefaultPolicy == "allow", KeyListPolicy: s.ACL.KeyListPolicy},
		Datacenter: s.Node.Datacenter,
		// A token is cached together with its policies and roles, so the shortest TTL applies.
		TTL:        min(s.ACL.TokenTTL, s.ACL.PolicyTTL, s.ACL.RoleTTL),
		DownPolicy: s.ACL.DownPolicy,
	}
}

// replicatedSoon is how long to cache a token resolved by the primary datacenter when token
// replication is on. By then the token has either been replicated, or been deleted and must stop
// working. Including the next request's round trip, the total stays under a second.
const replicatedSoon = 500 * time.Millisecond

// primaryTokens returns a resolver that looks up locally unknown tokens in the primary datacenter.
// It returns nil in the primary itself, or if ACLs are disabled.
func (d *Daemon) primaryTokens() (*acl.Resolver, error) {
	s := d.settings
	if !s.ACL.Enabled || s.Node.PrimaryDatacenter == s.Node.Datacenter {
		return nil, nil
	}
	cfg := resolverConfig(s)
	if s.ACL.TokenReplication {
		cfg.TTL, cfg.DownPolicy = min(cfg.TTL, replicatedSoon), acl.DownDeny
	}
	primary := server.TokenSource(func() *server.Server { return d.srv })
	r, err := acl.NewResolver(cfg, server.AskPrimary(primary, s.Node.PrimaryDatacenter))
	if err != nil {
		return nil, err
	}
	d.onClose("tokens of the primary datacenter", r.Close)
	return r, nil
}

// guard resolves tokens for the HTTP API. Servers use their local state; client agents ask a server.
type guard struct {
	tokens   *tokens.Store
	recovery *acl.Principal // principal for the recovery token, which is resolved without servers
	dryRun   *dryRun
	others   interface {
		edge.Guard
		SetDefault(allow bool)
	}
}

func (g *guard) Principal(ctx context.Context, secret string) (*acl.Principal, error) {
	if secret != "" && g.tokens.IsRecovery(secret) {
		return g.recovery, nil
	}
	who, err := g.others.Principal(ctx, secret)
	if err != nil || !who.DefaultAllow() {
		return who, err
	}
	return who.DryRun(func(p acl.Permission) { g.dryRun.report(ctx, who.Accessor, p) }), nil
}

// setDefaultPolicy applies acl.default_policy on reload. It does nothing if s disables ACLs: they
// stay enabled until restart, and a missing configuration file must not open up the cluster.
func (d *Daemon) setDefaultPolicy(s *configs.Settings) {
	if g, ok := d.guard.(*guard); ok && s.ACL.Enabled {
		allow := s.ACL.DefaultPolicy == "allow"
		g.others.SetDefault(allow)
		d.dryRun.on.Store(allow)
	}
}

// openGuard creates the guard if ACLs are enabled.
func (d *Daemon) openGuard() error {
	s := d.settings
	if !s.ACL.Enabled {
		return nil
	}
	rules, err := acl.Parse(fmt.Sprintf("agent %q { policy = \"write\" }\nnode_prefix \"\" { policy = \"read\" }", s.Node.Name))
	if err != nil {
		return fmt.Errorf("acl.tokens.agent_recovery: %w", err)
	}
	g := &guard{tokens: d.tokens, dryRun: d.dryRun, recovery: &acl.Principal{
		Authorizer: acl.NewAuthorizer(rules, acl.Options{}), Accessor: "agent-recovery:" + s.Node.Name,
	}}
	d.guard = g
	d.dryRun.on.Store(s.ACL.DefaultPolicy == "allow")
	if d.srv != nil {
		g.others = d.srv
		return nil
	}
	r, err := acl.NewResolver(resolverConfig(s), func(ctx context.Context, secret string) (*acl.Resolved, error) {
		out, err := rpc.Call(ctx, d.caller, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: secret}})
		if err != nil {
			return nil, err
		}
		return &out.Resolved, nil
	})
	if err != nil {
		return err
	}
	g.others = r
	d.onClose("tokens", r.Close)
	return nil
}

// dnsTokenChanged restarts all name subscriptions with the new DNS token. It also runs on every
// reload and when other tokens change; in those cases it must keep the last known answers.
func (d *Daemon) dnsTokenChanged() {
	d.views.turn.Lock() // serialize changes, so that the latest token wins
	defer d.views.turn.Unlock()
	secret := d.tokens.DNS()
	other := secret != d.views.secret
	d.views.secret = secret
	if d.views.saved != nil && other {
		d.views.saved.SetOwner(tokens.Nobody) // disown records that arrive while the old names are still being dropped
		defer d.views.saved.SetOwner(d.tokenOwner(secret))
	}
	if d.views.names != nil {
		d.views.names.SetSecret(secret)
	}
	if d.dnsRights != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second) // watchRights tries again
		defer cancel()
		d.dnsRights.Apply(ctx)
	}
	d.views.all.SetSecret(secret)
	d.views.all.Reauthorize(context.Background()) // SetSecret does not restart name index subscriptions
	if other {
		d.views.queries.Forget(d.tokenOwner(secret))
	}
}

// viewsDir returns the directory where views are persisted, or "" if there is no data directory.
func (d *Daemon) viewsDir() string {
	if d.settings.Paths.DataDir == "" {
		return ""
	}
	return filepath.Join(d.settings.Paths.DataDir, "views")
}

// tokenOwner returns tokens.Owner(secret), or "" if ACLs are disabled.
func (d *Daemon) tokenOwner(secret string) string {
	if !d.settings.ACL.Enabled {
		return ""
	}
	return tokens.Owner(secret)
}
