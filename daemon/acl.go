package daemon

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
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

// bootstrapReset is the file in the data directory into which an operator writes the
// index that allows another bootstrap of ACLs.
const bootstrapReset = "acl-bootstrap-reset"

// takeReset reads the file bootstrapReset and removes it, so that it is used once. It
// returns 0 if there is none.
func (d *Daemon) takeReset() uint64 {
	if d.settings.Paths.DataDir == "" {
		return 0
	}
	path := filepath.Join(d.settings.Paths.DataDir, bootstrapReset)
	text, err := os.ReadFile(path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			d.log.Error("could not read the file that allows another ACL bootstrap, so it is ignored; check its owner and permissions", zap.String("file", path), zap.Error(err))
		}
		return 0
	}
	index, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil {
		d.log.Error("the file that allows another ACL bootstrap has no reset index; write the number from the refused bootstrap into it", zap.String("file", path))
		return 0
	}
	if err := durable.Remove(path); err != nil {
		d.log.Error("could not remove the file that allows another ACL bootstrap, so it is ignored; check its owner and permissions", zap.String("file", path), zap.Error(err))
		return 0
	}
	return index
}

// agentTokens returns the agent's own tokens from the configuration. enabled says
// whether ACLs were on at the start.
func agentTokens(enabled bool, s *configs.Settings) map[tokens.Kind]string {
	if !enabled {
		return nil // a token without a meaning here is never shown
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
		// The reply has token, policies and roles together, so the shortest of their
		// times holds.
		TTL:        min(s.ACL.TokenTTL, s.ACL.PolicyTTL, s.ACL.RoleTTL),
		DownPolicy: s.ACL.DownPolicy,
	}
}

// replicatedSoon is how long an answer of the primary is used for a token that this
// datacenter lacks, where tokens are replicated. After that time the token has been
// replicated, or was deleted and must not stay valid. Together with the round trip of
// the next request it is less than a second.
const replicatedSoon = 500 * time.Millisecond

// primaryTokens returns a resolver that asks the primary datacenter for tokens that
// this one lacks; nil on servers of the primary.
func (d *Daemon) primaryTokens() (*acl.Resolver, error) {
	s := d.settings
	if !s.ACL.Enabled || s.Node.PrimaryDatacenter == s.Node.Datacenter {
		return nil, nil
	}
	cfg := resolverConfig(s)
	if s.ACL.TokenReplication {
		cfg.TTL, cfg.DownPolicy = min(cfg.TTL, replicatedSoon), acl.DownDeny
	}
	r, err := acl.NewResolver(cfg, server.AskPrimary(remoteCaller{d}, s.Node.PrimaryDatacenter))
	if err != nil {
		return nil, err
	}
	d.onClose("tokens of the primary datacenter", r.Close)
	return r, nil
}

// guard resolves tokens for the HTTP API: a server from its own state, a client by
// asking the servers.
type guard struct {
	tokens   *tokens.Store
	recovery *acl.Principal // of the recovery token, which servers need not know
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

// setDefaultPolicy applies acl.default_policy. A configuration without ACLs changes nothing:
// they stay on until the restart, and a lost file must not open the cluster.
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

// dnsTokenChanged restarts all subscriptions of names with the new DNS token. It is also called
// for other tokens and for each reload, which must keep the last known answers.
func (d *Daemon) dnsTokenChanged() {
	d.views.turn.Lock() // of two changes the later one must win
	defer d.views.turn.Unlock()
	secret := d.tokens.DNS()
	other := secret != d.views.secret
	d.views.secret = secret
	if d.views.saved != nil && other {
		d.views.saved.SetOwner(nobody) // for records that arrive while the names are dropped one by one
		defer d.views.saved.SetOwner(d.tokenOwner(secret))
	}
	if d.views.names != nil {
		d.views.names.SetSecret(secret)
	}
	if d.views.filtered != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second) // watchRights tries again
		defer cancel()
		d.applyDNSRights(ctx)
	}
	d.views.all.SetSecret(secret)
	d.views.all.Reauthorize(context.Background()) // subscriptions to the index of names outlive SetSecret
	if other {
		d.views.queries.Forget(d.tokenOwner(secret))
	}
}

// viewsDir returns the directory that keeps names across restarts, or "" for none.
func (d *Daemon) viewsDir() string {
	if d.settings.Paths.DataDir == "" {
		return ""
	}
	return filepath.Join(d.settings.Paths.DataDir, "views")
}

const (
	// nobody and anonymous are never equal to a sum of a token.
	nobody    = "nobody"
	anonymous = "anonymous"
)

// tokenOwner returns a sum that marks saved names with the token that they were read
// with, so that they are not used with another one. It is "" without access control.
func (d *Daemon) tokenOwner(secret string) string {
	switch {
	case !d.settings.ACL.Enabled:
		return ""
	case secret == "":
		return anonymous
	}
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:8]) // 64 bits are enough to tell the tokens of one agent apart
}
