package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/configs"
	"consul.internal/httpapi/connect"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc/enroll"
)

// meshIdentity holds the state for managing the agent's mesh certificates.
type meshIdentity struct {
	leaves *leaf.Manager
	// identityOpen is set once the components needed to serve auto_encrypt requests exist.
	identityOpen atomic.Bool
}

var errStarting = errors.New("this server cannot handle certificates while it is starting; the agent tries again")

// openIdentity starts the leaf certificate manager, which loads any saved certificates.
func (d *Daemon) openIdentity(ctx context.Context) error {
	s := d.settings
	cfg := leaf.Config{Disabled: !s.Connect.Enabled, Datacenter: s.Node.Datacenter}
	if s.Paths.DataDir != "" && !s.Dev {
		cfg.Dir = filepath.Join(s.Paths.DataDir, "certificates")
	}
	if a := s.AutoEncrypt; a.TLS {
		cfg.Agent, cfg.DNSNames, cfg.IPs = s.Node.Name, append([]string{"localhost"}, a.DNSSAN...),
			append([]net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}, a.IPSAN...)
	}
	deps := leaf.Deps{
		Caller: d.caller, Enroll: enroll.Client{Servers: d.pools.OtherAddrs, Dial: d.mux.DialEnroll},
		AgentToken: d.tokens.Agent, Peers: d.pools.Peers, Log: d.log.Named("connect"),
	}
	if s.ACL.Enabled {
		deps.Permit = d.permitLeaf
	}
	d.leaves = leaf.New(cfg, deps)
	d.onClose("certificates", d.leaves.Close)
	var authority func() ca.ServerStatus
	if d.srv != nil {
		authority = d.srv.Authority().Status
	}
	d.opts.Metrics.OnCollect(d.leaves.Collector(d.opts.Metrics, authority))
	d.identityOpen.Store(true)
	return d.leaves.Open(ctx)
}

// permitLeaf returns an error unless token has service:write on service. verified reports whether the decision came from the
// servers rather than from the ACL down policy. It implements leaf.Deps.Permit.
func (d *Daemon) permitLeaf(ctx context.Context, service, token string) (verified bool, err error) {
	who, err := d.guard.Principal(ctx, token)
	if err != nil {
		return errors.Is(err, fault.Denied), err
	}
	err = who.Need(acl.Service, service, acl.Write)
	// Under the down policy "allow", a token that cannot be resolved gets the anonymous token's accessor ID.
	byAllow := err == nil && who.Accessor == acl.AnonymousID && d.settings.ACL.DownPolicy == acl.DownAllow
	return !byAllow && !acl.Assumed(who.Rules), err
}

// meshTLS returns tlsConfig(s) extended to present and verify auto_encrypt certificates.
func (d *Daemon) meshTLS(s *configs.Settings) tlsx.Config {
	cfg := tlsConfig(s)
	cfg.AutoEncrypt.Authority = "the mesh's authority"
	cfg.AutoEncrypt.Issued = func(c *x509.Certificate) bool {
		id, err := ca.IDOf(c)
		return err == nil && strings.HasSuffix(id.TrustDomain, ca.TrustSuffix)
	}
	cfg.AutoEncrypt.Certificate = func() *tls.Certificate {
		if d.identityOpen.Load() {
			if l := d.leaves.Agent(); l != nil {
				return l.TLS
			}
		}
		return nil
	}
	if s.AutoEncrypt.AllowTLS {
		cfg.AutoEncrypt.VerifyAgent = func(chain []*x509.Certificate, now time.Time) error {
			if !d.identityOpen.Load() {
				return errStarting
			}
			return d.srv.Authority().VerifyAgent(chain, now)
		}
	}
	return cfg
}

// serveEnroll handles a client agent's auto_encrypt certificate request.
func (d *Daemon) serveEnroll(ctx context.Context, c net.Conn) error {
	if !d.identityOpen.Load() {
		return errStarting
	}
	return enroll.Serve(ctx, c, d.requests.Caller(d.router))
}

func (d *Daemon) connectDeps() connect.Deps {
	return connect.Deps{Leaves: d.leaves, Servers: d.pools.ServersInUse, To: d.router.To, HasLeader: d.hasLeader()}
}
