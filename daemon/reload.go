package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"consul.internal/configs"
	"consul.internal/httpapi"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"go.uber.org/zap"
)

func (p process) Reload(ctx context.Context) (httpapi.ReloadResult, error) {
	if p.d.opts.Reload == nil {
		return httpapi.ReloadResult{},
			fault.Newf(fault.Invalid, "this agent was started without a configuration that could be reloaded: restart it instead")
	}
	before := p.d.latest.Load()
	warnings, err := p.d.opts.Reload(ctx)
	if err != nil {
		return httpapi.ReloadResult{}, err
	}
	result := p.d.changes(before, p.d.latest.Load())
	result.Warnings = warnings
	return result, nil
}

// Reload applies the settings that can change without a restart, and logs those that
// cannot. It validates everything before it changes anything. The agent's identity and
// its listeners stay as they were at the start.
func (d *Daemon) Reload(next *configs.Settings) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.moving {
		return fault.Newf(fault.Unavailable, "the agent is moving to another address; reload again in a moment")
	}
	if d.keeper != nil && next.Paths.IdentityDir == d.settings.Paths.IdentityDir {
		if err := next.CheckIdentity(d.keeper.State().Identity); err != nil { // a restart would fail
			return err
		}
	}
	httpCfg := next.HTTP
	dnsOn, httpOn := len(next.DNS.Addrs) > 0 && d.dns != nil, httpCfg.On() && d.http != nil
	if dnsOn {
		if err := next.DNS.Validate(); err != nil {
			return fmt.Errorf("could not reload dns_config: %w", err)
		}
	}
	if httpOn {
		httpCfg.NodeName, httpCfg.Datacenter = d.settings.Node.Name, d.settings.Node.Datacenter
		if err := httpCfg.Validate(); err != nil {
			return fmt.Errorf("could not reload http_config: %w", err)
		}
	}
	secured := d.withSecurityOf(next)
	_, err := tlsx.New(tlsConfig(secured))
	if err = errors.Join(err, checkDNSCertificate(secured)); err != nil {
		return fmt.Errorf("could not reload the tls block: %w", err)
	}
	sources, err := followedSources(next, d.opts.Network)
	if err != nil {
		return fmt.Errorf("could not reload the federation block: %w", err)
	}
	if err := d.local.Reload(&next.Agent.Set); err != nil {
		return fmt.Errorf("could not reload services and checks: %w", err)
	}
	errs := []error{d.reloadTLS(secured)}
	for reason, n := range d.tls.CloseRefused() {
		d.log.Info("Closed connections that the new TLS settings refuse", zap.Int("connections", n), zap.String("reason", reason))
	}
	d.pools.SetVerify(next.Gossip.VerifyIncoming, next.Gossip.VerifyOutgoing)
	for _, w := range append(httpsWarnings(secured), d.tls.Warnings()...) {
		d.log.Warn(w)
	}
	d.lookups.SetMode(next.Lookups) // before DNS drops its packed answers with their rows
	if dnsOn {
		errs = append(errs, d.dns.Reload(next.DNS))
	}
	if httpOn {
		errs = append(errs, d.http.Reload(httpCfg))
	}
	d.callLimits.reload(&next.Limits)
	d.mux.SetLimit(next.Limits.RPCMaxConnsPerClient)
	d.router.SetCallTimeout(next.Limits.RPCClientTimeout)
	errs = append(errs, d.reloadWatches(next))
	d.opts.Metrics.SetFilter(metricsFilter(next))
	d.tokens.Reload(d.ownTokens(next))
	d.setDefaultPolicy(next)
	d.local.SyncNow() // new tokens may allow registrations that were denied
	if d.store != nil {
		d.views.followed.Reload(sources)
		d.views.all.SetDatacenters(d.pools.Datacenters())
	}
	d.views.all.SetMaxStale(next.DNS.MaxStale)
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the configuration was reloaded only in part; correct it and reload again: %w", err)
	}
	result := d.changes(d.latest.Swap(next), next)
	if len(result.NeedRestart) > 0 {
		d.log.Warn("these settings changed but need a restart to take effect", zap.Strings("keys", result.NeedRestart))
	}
	d.log.Info("Configuration reloaded", zap.Strings("changed", result.Changed))
	return nil
}

// reloadTLS applies the certificates and the rules for the gossip key. The server port demands one of the two at every moment.
func (d *Daemon) reloadTLS(s *configs.Settings) error {
	policy := keyPolicy(s)
	meanwhile := policy
	meanwhile.Certificates = policy.Certificates && d.tls.InternalRPC.VerifyIncoming()
	d.keys.SetPolicy(meanwhile)
	if err := d.tls.Reload(d.meshTLS(s)); err != nil {
		return err
	}
	d.keys.SetPolicy(policy)
	d.pools.SetKeyRole(keyRole(s))
	return nil
}

// withSecurityOf returns a copy of the startup settings, with the reloadable TLS, gossip encryption
// and ACL settings taken from next. The names expected in certificates keep their startup values.
func (d *Daemon) withSecurityOf(next *configs.Settings) *configs.Settings {
	s := *d.settings
	s.TLS.InternalRPC, s.TLS.HTTPS = next.TLS.InternalRPC, next.TLS.HTTPS
	if s.AutoEncrypt.TLS && !next.AutoEncrypt.TLS { // disabling auto_encrypt requires a restart
		internal, https := &s.TLS.InternalRPC, &s.TLS.HTTPS
		internal.VerifyServerHostname, internal.UseAutoCert, https.UseAutoCert = true, internal.CertFile == "", https.CertFile == ""
	}
	s.Gossip.VerifyIncoming, s.Gossip.VerifyOutgoing = next.Gossip.VerifyIncoming, next.Gossip.VerifyOutgoing
	if s.ACL.Enabled && next.ACL.Enabled {
		s.ACL.DefaultPolicy, s.HTTP.ACLDefaultPolicy = next.ACL.DefaultPolicy, next.ACL.DefaultPolicy
	}
	return &s
}

// changes returns the configuration keys that this reload applies, and the keys that have changed
// since startup but require a restart.
func (d *Daemon) changes(before, next *configs.Settings) httpapi.ReloadResult {
	changed := configs.Applied(before, next)
	_, restart := configs.Diff(d.settings, next)
	if !d.settings.ACL.Enabled { // neither tokens nor the default policy are in use
		changed = slices.DeleteFunc(changed, func(key string) bool { return strings.HasPrefix(key, "acl.") })
	} else if !next.ACL.Enabled { // setDefaultPolicy ignores a reload that disables ACLs
		changed = slices.DeleteFunc(changed, func(key string) bool { return key == "acl.default_policy" })
	}
	if next.Raft.Restore == "" { // the key has done its work at the start
		restart = slices.DeleteFunc(restart, func(key string) bool { return key == "restore" })
	}
	switch pool := d.pools.LAN(); {
	case pool == nil:
	case pool.Keys() == 0: // the verify settings have no effect without a gossip key
		changed = slices.DeleteFunc(changed, func(key string) bool {
			return key == "encrypt_verify_incoming" || key == "encrypt_verify_outgoing"
		})
	case pool.EncryptsWith(next.Gossip.Key): // "consul keyring" has already activated the configured key
		restart = slices.DeleteFunc(restart, func(key string) bool { return key == "encrypt" })
	}
	return httpapi.ReloadResult{Changed: append([]string{}, changed...), NeedRestart: append([]string{}, restart...)}
}
