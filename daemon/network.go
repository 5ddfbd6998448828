package daemon

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"consul.internal/checks"
	"consul.internal/configs"
	"consul.internal/federation"
	"consul.internal/internal/connlimit"
	"consul.internal/internal/tlsx"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/rpc/wire"
	"consul.internal/view/datacenters"
)

// Network carries the traffic between agents, from DNS and HTTP clients, and to other name servers. Tests have one in memory.
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	ListenPacket(ctx context.Context, addr string) (net.PacketConn, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// dialTCP connects to a host that is not an agent, such as an external name server.
func (d *Daemon) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	if d.opts.Network != nil {
		return d.opts.Network.Dial(ctx, addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func tlsConfig(s *configs.Settings) tlsx.Config {
	part := func(p configs.TLSPart) tlsx.Part {
		return tlsx.Part{
			CAFile: p.CAFile, CAPath: p.CAPath, CertFile: p.CertFile, KeyFile: p.KeyFile, UseAutoCert: p.UseAutoCert,
			MinVersion: p.MinVersion, CipherSuites: strings.Join(p.CipherSuites, ","), Curves: p.Curves,
			VerifyIncoming: p.VerifyIncoming, VerifyOutgoing: p.VerifyOutgoing, VerifyServerHostname: p.VerifyServerHostname,
		}
	}
	return tlsx.Config{
		Datacenter: s.Node.Datacenter, Domain: s.DNS.Domain, Server: s.Server.Enabled,
		InternalRPC: part(s.TLS.InternalRPC), HTTPS: part(s.TLS.HTTPS),
	}
}

// checkTLS returns a function that supplies health checks with the agent's current certificate and
// CAs, or nil if checks are not configured to use them.
func (d *Daemon) checkTLS() checks.TLSFunc {
	if !d.settings.TLS.Checks {
		return nil
	}
	return func() *tls.Config {
		c := d.tls.InternalRPC.Service()
		c.ServerName = d.settings.TLS.ServerName
		return c
	}
}

func wireConfig(s *configs.Settings) wire.Config {
	cfg := wire.DefaultConfig()
	if s.Server.Enabled {
		cfg.Addr = net.JoinHostPort(s.Addresses.Bind.String(), strconv.Itoa(s.Ports.Server))
	}
	cfg.Conns = connlimit.FileShare(rpcParts, cfg.Conns)
	cfg.ConnsPerAddress = s.Limits.RPCMaxConnsPerClient
	cfg.HandshakeTimeout = s.Limits.RPCHandshakeTimeout
	return cfg
}

// openMux opens the server port. On a client it only prepares connections to servers.
func (d *Daemon) openMux(ctx context.Context) error {
	deps := wire.Deps{
		Logger: d.log.Named("rpc"), TLS: d.tls.InternalRPC, Keys: d.keys, NodeID: d.nodeID, Enroll: d.serveEnroll,
		Datacenter: d.settings.Node.Datacenter,
		Replaced:   d.pools.Recheck, Home: d.pools.Home,
		ClusterID: func() string {
			if d.store == nil {
				return ""
			}
			return d.store.Bootstrapper().ClusterID()
		},
	}
	if d.keeper != nil {
		deps.Exchange = d.keeper.Serve
	}
	if d.paths != nil {
		deps.Link, deps.Route = d.paths.Links().Accept, d.paths.Route
	}
	if d.opts.Network != nil {
		deps.Network = d.opts.Network
	}
	var err error
	if d.mux, err = wire.New(wireConfig(d.settings), deps); err != nil {
		return err
	}
	if err := d.mux.Open(ctx); err != nil {
		return err
	}
	d.onClose("server port", d.mux.Close)
	return nil
}

// callDialer returns the function that dials servers for RPCs. The argument own is the local datacenter.
//
// If the handshake with a remote server did not verify its cluster ID, the server may now belong to a rebuilt cluster. The dialer
// then calls recheck, which finds out through gossip.
func callDialer(mux *wire.Mux, own string, recheck func(addr string)) func(context.Context, federation.Server) (net.Conn, error) {
	return func(ctx context.Context, sv federation.Server) (c net.Conn, err error) {
		if sv.Handshakes {
			c, err = mux.DialRemoteCalls(ctx, wire.Remote{Addr: sv.Addr, Datacenter: sv.Datacenter, Cluster: sv.Cluster})
		} else {
			c, err = mux.DialCallsIn(ctx, sv.Datacenter, sv.Addr)
		}
		if err == nil && sv.Datacenter != own && sv.Cluster == "" {
			recheck(sv.Addr)
		}
		return c, err
	}
}

// newRouter creates the router; local is nil on a client.
func (d *Daemon) newRouter(ctx context.Context, local federation.Local) error {
	deps := federation.Deps{
		Local: local, Gate: d.gate, Contract: rpc.All(), Logger: d.log.Named("router"),
		Dial: callDialer(d.mux, d.settings.Node.Datacenter, d.pools.Recheck),
		DialNames: func(ctx context.Context, sv federation.Server) (net.Conn, error) {
			if sv.Handshakes {
				return d.mux.DialRemoteNames(ctx, wire.Remote{Addr: sv.Addr, Datacenter: sv.Datacenter, Cluster: sv.Cluster})
			}
			return d.mux.DialNamesIn(ctx, sv.Datacenter, sv.Addr)
		},
		ClusterSize: d.pools.Size, Followed: d.views.followed.Caller, FollowedFeed: d.views.followed.Feed, Pong: d.pong,
		MayBeCopy: d.mayBeCopy, Answer: d.answer, Memory: d.memory,
	}
	s := d.settings
	if s.ACL.Enabled {
		deps.Token = d.tokens.DNS
	}
	var err error
	d.router, err = federation.New(federation.Config{
		Datacenter: s.Node.Datacenter, NodeID: d.nodeID, NodeName: s.Node.Name,
		HoldTimeout: s.Operations.RPCHoldTimeout, CallTimeout: s.Limits.RPCClientTimeout,
		Heartbeat: datacenters.Heartbeat(local != nil),
	}, deps)
	if err != nil {
		return err
	}
	if err := d.router.Open(ctx); err != nil {
		return err
	}
	d.onClose("router", d.router.Close)
	return nil
}

// pong answers a server's liveness ping. It returns an empty Pong if the agent is starting, leaving or has lost its advertised
// address. A valid Pong would keep the lost address in DNS.
func (d *Daemon) pong() push.Pong {
	if !d.present.Load() || d.addressLost() {
		return push.Pong{}
	}
	return push.Pong{NodeID: d.nodeID, Token: d.tokens.Agent(), Synced: d.local.Synced()}
}

// serveCalls starts accepting RPCs and name subscriptions from other agents.
func (d *Daemon) serveCalls(ctx context.Context) error {
	srv, err := remote.NewServer(remote.ServerDeps{
		Contract: rpc.All(),
		Handler:  d.requests.Handler(d.gate.Handler(d.router.Inbound())),
		Permit:   federation.Permit(d.mux.RequireServer), CPU: d.opts.CPU, Memory: d.memory, Logger: d.log.Named("rpc"),
	})
	if err != nil {
		return err
	}
	if err := srv.Open(ctx, d.mux.Calls()); err != nil {
		return err
	}
	d.onClose("calls of others", srv.Close)
	names, err := push.NewServer(push.Deps{
		Subscribe: d.gate.Subscribe(d.srv.Subscribe), Untrusted: d.gate.FromBranch, LeaderAge: d.store.Age, Lost: d.pools.ConnectionLost,
		MayWrite: d.srv.MayWriteNode, Logger: d.log.Named("rpc"),
	})
	if err != nil {
		return err
	}
	if err := names.Open(ctx, d.mux.Names()); err != nil {
		return err
	}
	d.router.PingThrough(names)
	d.onClose("subscriptions of others", names.Close)
	return nil
}

// raftLayer is raft's stream layer, with Addr overridden to return the advertised address.
type raftLayer struct {
	*wire.Layer
	advertise netip.AddrPort
}

func (l raftLayer) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.advertise) }
