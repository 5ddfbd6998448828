package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/configs"
	"consul.internal/federation"
	"consul.internal/httpapi/connect"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
)

// statusTimeout bounds the wait for a server's CA status. It allows time for a request to Vault.
const statusTimeout = 4 * time.Second

// identity holds the state for managing the agent's mesh certificates.
type identity struct {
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
	d.leaves = leaf.New(cfg, leaf.Deps{
		Caller: d.caller, Enroll: enroll.Client{Servers: d.pools.OtherAddrs, Dial: d.mux.DialEnroll},
		AgentToken: d.tokens.Agent, Peers: d.pools.Peers, Log: d.log.Named("connect"),
	})
	d.onClose("certificates", d.leaves.Close)
	d.opts.Metrics.OnCollect(d.certificateMetrics())
	d.identityOpen.Store(true)
	return d.leaves.Open(ctx)
}

// meshTLS returns tlsConfig(s) extended to present and verify auto_encrypt certificates.
func (d *Daemon) meshTLS(s *configs.Settings) tlsx.Config {
	cfg := tlsConfig(s)
	cfg.Mesh.Issued = func(c *x509.Certificate) bool {
		id, err := ca.IDOf(c)
		return err == nil && strings.HasSuffix(id.TrustDomain, ca.TrustSuffix)
	}
	cfg.Mesh.Certificate = func() *tls.Certificate {
		if d.identityOpen.Load() {
			if l := d.leaves.Agent(); l != nil {
				return l.TLS
			}
		}
		return nil
	}
	if s.AutoEncrypt.AllowTLS {
		cfg.Mesh.VerifyAgent = func(chain []*x509.Certificate, now time.Time) error {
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
	return connect.Deps{Leaves: d.leaves, Servers: d.authorityStatus, HasLeader: d.hasLeader()}
}

// authorityStatus asks each server in the datacenter whether it can sign certificates.
func (d *Daemon) authorityStatus(ctx context.Context, token string) ([]ca.ServerStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	servers := slices.Clone(d.pools.OtherServers())
	if d.srv != nil {
		servers = append(servers, federation.Server{ID: d.nodeID, Name: d.settings.Node.Name})
	}
	slices.SortFunc(servers, func(a, b federation.Server) int { return cmp.Compare(a.Name, b.Name) })
	list, denied := make([]ca.ServerStatus, len(servers)), make([]error, len(servers))
	var wg sync.WaitGroup
	for i, sv := range servers {
		wg.Go(func() {
			if err := d.router.To(sv.ID).Call(ctx, rpc.CAStatus.Name, &rpc.Target{Token: token}, &list[i]); fault.Of(err) == fault.Denied {
				denied[i] = err
			} else if err != nil {
				list[i].CannotSign = err.Error()
			}
			list[i].Server = sv.Name
		})
	}
	wg.Wait()
	return list, cmp.Or(denied...)
}
