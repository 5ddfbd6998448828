package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/upstream"
)

// This file finds the addresses of the servers of a forwarded zone or a delegation.

const (
	// maxServerNames is how many host names are looked up for the servers of one zone.
	maxServerNames = 4
	// routeLogInterval is the minimum interval between log lines about one zone's upstream servers.
	routeLogInterval = time.Minute
)

// routes returns a route for each forwarded zone, with the current addresses of its servers.
func (s *Server) routes(ctx context.Context) (all []recurse.Route) {
	live := s.live.Load()
	for _, via := range live.zone.Forwarded(ctx) {
		x := s.resolving(&request{from: client{addr: netip.IPv6Loopback()}, live: live, msg: new(dns.Msg)})
		all = append(all, x.route(ctx, &authdns.Reply{Via: via}))
	}
	return all
}

// route returns the upstream servers of the forwarded zone or delegation that the local reply a points to. The list of servers may
// be empty. The zero Route means the recursors.
func (x *resolution) route(ctx context.Context, a *authdns.Reply) recurse.Route {
	if a.Via.Zone == "" {
		return recurse.Route{}
	}
	// The agent itself asks these servers, and all clients share their answers, so the client's home datacenter must not affect which
	// servers are chosen.
	defer func(client *live) { x.live = client }(x.live)
	x.live = x.live.with(x.live.zone.ForAgent())
	f := &serverFinder{resolution: x, route: recurse.Route{Zone: a.Via.Zone}}
	id := fnv.New64a()
	fmt.Fprint(id, a.Via.Zone, a.Via.Servers, a.Ns, a.Extra)
	f.route.ID = id.Sum64() | 1
	if f.nested = slices.Contains(x.finding, a.Via.Zone); !f.nested {
		x.finding = append(x.finding, a.Via.Zone)
		defer func() { x.finding = x.finding[:len(x.finding)-1] }()
	}
	for _, text := range a.Via.Servers {
		f.addServer(ctx, text)
	}
	for _, rr := range a.Ns {
		if ns, ok := rr.(*dns.NS); ok {
			f.addHost(ctx, ns.Ns, upstream.PlainPort, a.Extra)
		}
	}
	if len(f.route.Servers) == 0 && !f.nested && x.s.routeLog.Allow(f.route.ID, routeLogInterval) {
		x.s.deps.Logger.Warn("a DNS zone has no server that could be asked; its names are stale or SERVFAIL until it has a usable server",
			zap.String("zone", dnszone.Display(a.Via.Zone)), zap.Error(errors.Join(f.errs...)))
	}
	return f.route
}

// serverFinder collects the servers of one route.
type serverFinder struct {
	*resolution
	route  recurse.Route
	nested bool // this zone's servers are already being resolved; use only known addresses, to avoid a loop
	names  int  // how many host names were looked up
	errs   []error
}

func (f *serverFinder) add(a upstream.Address) {
	if len(f.route.Servers) < dnszone.MaxForwardServers && upstream.Usable(a.Addr) == nil && !slices.Contains(f.route.Servers, a) {
		f.route.Servers = append(f.route.Servers, a)
	}
}

// addServer adds the addresses for one entry in a forwarded zone's server list. A service name is resolved through its SRV records,
// so health, failover and traffic policy apply.
func (f *serverFinder) addServer(ctx context.Context, text string) {
	to, err := dnszone.ParseServer(text)
	switch {
	case err != nil:
		f.errs = append(f.errs, err)
		return
	case to.Name == "":
		f.add(to.Address)
		return
	}
	name := f.live.zone.Parse(to.Name)
	if name.Kind == authdns.Node {
		f.addHost(ctx, to.Name, cmp.Or(to.Port, upstream.PlainPort), nil)
		return
	}
	a := f.local(ctx, name, dns.TypeSRV)
	var instances []*dns.SRV
	for _, rr := range a.Answer {
		if srv, ok := rr.(*dns.SRV); ok {
			instances = append(instances, srv)
		}
	}
	if len(instances) == 0 {
		absent := errors.New("it has no healthy instance, or this agent's DNS token may not read it")
		f.errs = append(f.errs, fmt.Errorf("%s: %w", dnszone.Display(to.Name), cmp.Or(a.Err, absent)))
	}
	slices.SortStableFunc(instances, func(a, b *dns.SRV) int { return cmp.Compare(a.Priority, b.Priority) })
	for _, srv := range instances[:min(len(instances), dnszone.MaxForwardServers)] {
		f.addHost(ctx, srv.Target, cmp.Or(to.Port, srv.Port, upstream.PlainPort), a.Extra)
	}
}

// addHost adds host's addresses to the route. It takes them from the records in known if possible, and otherwise resolves host.
func (f *serverFinder) addHost(ctx context.Context, host string, port uint16, known []dns.RR) {
	addrs := addressesOf(known, host)
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		if len(addrs) > 0 || f.nested || f.names == maxServerNames {
			break
		}
		query := f.query
		f.query = recurse.Query{Question: dns.Question{Qclass: dns.ClassINET}, RD: true, Client: query.Client, OnWait: query.OnWait}
		var c chain
		f.chase(ctx, &c, host, qtype)
		f.query, addrs = query, addressesOf(c.answer, host)
		if len(addrs) > 0 || qtype == dns.TypeAAAA || c.err != nil {
			f.names++
		}
		if c.err != nil {
			break
		}
	}
	if len(addrs) == 0 {
		f.errs = append(f.errs, fmt.Errorf("%s has no address that can be found without the zone's own servers: give the server an IP address",
			dnszone.Display(catalog.Fold(host))))
	}
	for _, addr := range addrs {
		f.add(upstream.At(netip.AddrPortFrom(addr, port)))
	}
}

// addressesOf returns host's IP addresses from rrs, chasing any CNAME records in rrs.
func addressesOf(rrs []dns.RR, host string) (addrs []netip.Addr) {
	_, end := chainEnd(rrs, host)
	for _, rr := range rrs {
		var ip []byte
		switch rr := rr.(type) {
		case *dns.A:
			ip = rr.A
		case *dns.AAAA:
			ip = rr.AAAA
		}
		if addr, ok := netip.AddrFromSlice(ip); ok && catalog.EqualFold(rr.Header().Name, end) {
			addrs = append(addrs, addr.Unmap())
		}
	}
	return addrs
}
