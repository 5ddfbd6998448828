package daemon

import (
	"context"
	"net"
	"net/netip"

	"golang.org/x/net/http/httpproxy"

	"consul.internal/gossip"
	"consul.internal/model/trust"
	"consul.internal/rpc/link"
	"consul.internal/wan/paths"
)

// serverPort forwards calls from the paths and link packages to d.mux. The indirection is needed because d.mux is created later.
type serverPort struct{ d *Daemon }

func (p serverPort) Paths() net.Listener       { return p.d.mux.Paths() }
func (p serverPort) ServeForwarded(c net.Conn) { p.d.mux.ServeForwarded(c) }
func (p serverPort) ServeLinked(c net.Conn)    { p.d.mux.ServeLinked(c) }

func (p serverPort) DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return p.d.mux.DialTCP(ctx, addr)
}

func (p serverPort) DialPaths(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	return p.d.mux.DialPaths(ctx, datacenter, addr)
}

func (p serverPort) CheckSender(c net.Conn, datacenter string) (bool, error) {
	return p.d.mux.CheckSender(c, datacenter)
}

func (p serverPort) AdmitForwarding(ctx context.Context, c net.Conn) error {
	return p.d.mux.AdmitForwarding(ctx, c)
}

// newPaths creates the component that chooses how this server reaches each server in the WAN pool, along with its federation links.
// It returns nil on a client agent.
func (d *Daemon) newPaths() *paths.Paths {
	s, port, log := d.settings, serverPort{d}, d.log.Named("links")
	if !s.Server.Enabled {
		return nil
	}
	var self netip.AddrPort
	if s.Ports.SerfWAN > 0 {
		self = wanConfig(s, d.nodeID).Gossip.Advertise
	}
	deps := link.Deps{TLS: d.tls.InternalRPC, Dial: port.DialTCP, Lookup: d.opts.Lookup, Serve: port.ServeLinked, Logger: log}
	if deps.Lookup == nil {
		deps.Lookup = gossip.SystemLookup
	}
	if d.opts.Network == nil {
		deps.Proxy = link.ProxyOf(httpproxy.FromEnvironment())
	}
	if d.keeper != nil {
		deps.IsBranch = func(datacenter string) bool {
			id := d.keeper.State()
			return id.Branches[datacenter] || (id.Self.Site.Branch && datacenter == id.Self.Site.Datacenter)
		}
		deps.Learned = func() map[string][]string { return d.keeper.State().HubContacts(s.Federation.Link) }
		deps.IsRevoked = func(sv link.Server) bool {
			return d.keeper.State().Ledger.Refuses(trust.PoolServer{Datacenter: sv.Datacenter, Name: sv.Name, Alive: sv.Alive})
		}
	}
	links := link.New(link.Config{
		Self: link.Peer{Datacenter: s.Node.Datacenter, ID: d.nodeID, Name: s.Node.Name, Gossip: self}, Hubs: s.Federation.Link,
	}, deps)
	return paths.New(paths.Config{Datacenter: s.Node.Datacenter, Self: self}, paths.Deps{Port: port, Links: links, Logger: log})
}

// openPaths starts d.paths and dials the server's federation links. It does nothing on a client agent.
func (d *Daemon) openPaths(ctx context.Context) error {
	if d.paths == nil {
		return nil
	}
	d.onClose("links", d.paths.Links().Close)
	d.onClose("paths to other servers", d.paths.Close)
	if err := d.paths.Open(ctx); err != nil {
		return err
	}
	return d.paths.Links().Open(ctx)
}
