package doctor

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"consul.internal/gossip/cloudjoin"
	"consul.internal/model/condition"
)

// endpoint is an address at which the agent listens.
type endpoint struct {
	name, key string // description, and the configuration key that sets the port
	network   string
	at        netip.AddrPort
}

// endpoints returns the addresses of all enabled listeners.
func (p *checker) endpoints() []endpoint {
	var out []endpoint
	add := func(name, key string, addrs []netip.AddrPort, networks ...string) {
		for _, a := range addrs {
			if a.Port() == 0 {
				continue
			}
			for _, n := range networks {
				out = append(out, endpoint{name, key, n, a})
			}
		}
	}
	add("DNS", "ports.dns", p.Addresses.DNS, "udp", "tcp")
	add("DNS over TLS", "ports.dns_tls", p.Addresses.DNSTLS, "tcp")
	add("HTTP", "ports.http", p.Addresses.HTTP, "tcp")
	add("HTTPS", "ports.https", p.Addresses.HTTPS, "tcp")
	add("the steered port", "ports.http_steered", p.Addresses.Steered, "tcp")
	add("gossip of the datacenter", "ports.serf_lan", []netip.AddrPort{p.Addresses.SerfLAN}, "udp", "tcp")
	if p.Server.Enabled {
		add("gossip between datacenters", "ports.serf_wan", []netip.AddrPort{p.Addresses.SerfWAN}, "udp", "tcp")
		if p.Ports.Server > 0 {
			add("servers", "ports.server", []netip.AddrPort{netip.AddrPortFrom(p.Addresses.Bind, uint16(p.Ports.Server))}, "tcp")
		}
	}
	return out
}

// ports checks whether the agent listens at each endpoint, or, if no agent runs, whether
// the port is free.
func (p *checker) ports(ctx context.Context) {
	free, held := 0, 0
	for _, d := range p.endpoints() {
		where := d.network + " " + d.at.String()
		err := p.listen(d.network, d.at.String())
		switch {
		case err == nil && p.self != nil && !p.awaitsRestart(ctx):
			p.found.Add(condition.PortClosed, "the agent runs, but nothing listens at %s (%s)", where, d.name)
		case err == nil:
			free++
		case errors.Is(err, syscall.EADDRINUSE) && p.answers:
			held++
		case errors.Is(err, syscall.EADDRINUSE) && p.DNS.MachinePort.Extra && d.at == p.DNS.MachinePort.Addr:
			p.found.Add(condition.ResolverPortTaken.Under("ports"), "%s (%s) is used by another program", where, d.name)
		case errors.Is(err, syscall.EADDRINUSE):
			p.found.Add(condition.PortTaken.With(strconv.Itoa(int(d.at.Port())), d.key),
				"%s (%s) is used by another program", where, d.name)
		case errors.Is(err, syscall.EACCES):
			p.found.Add(condition.PortPrivileged.With(d.key), "this user has no permission to listen at %s (%s)", where, d.name)
		case errors.Is(err, syscall.EADDRNOTAVAIL): // already reported by p.addresses
		default:
			p.found.Add(condition.PortUnusable.With(d.key), "cannot listen at %s (%s): %v", where, d.name, err)
		}
	}
	if free > 0 {
		p.found.Pass("ports", "%d of the agent's ports are free", free)
	}
	if held > 0 && p.self == nil {
		p.found.Add(condition.PortsUnchecked, "%d are in use, probably by the consul agent that answers", held)
	} else if held > 0 && free > 0 {
		p.found.Pass("ports", "the agent listens on its other %d ports", held)
	} else if held > 0 {
		p.found.Pass("ports", "the agent listens on all %d of its TCP and UDP ports", held)
	}
}

// awaitsRestart reports whether the files have changes or late addresses that the agent applies only at a restart. p.components reports
// both.
func (p *checker) awaitsRestart(ctx context.Context) bool {
	var files condition.Configuration
	return p.get(ctx, "/v1/agent/configuration", &files) == nil && (len(files.NeedRestart) > 0 || len(files.LateAddresses) > 0)
}

// addresses checks whether the machine has the configured addresses, and whether other
// machines can reach the advertised one.
func (p *checker) addresses(context.Context) {
	bad := p.reportLostAddresses()
	missing := func(key string, a netip.Addr) {
		if a.IsValid() && errors.Is(p.listen("udp", net.JoinHostPort(a.String(), "0")), syscall.EADDRNOTAVAIL) {
			bad = true
			p.found.Add(condition.AddressMissing.With(key, strings.Join(p.own(), ", ")), "%s: this machine does not have %s", key, a)
		}
	}
	missing("bind_addr", p.Addresses.Bind)
	for _, a := range p.Addresses.Client {
		missing("client_addr", a)
	}
	if a := p.Addresses.AdvertiseLAN; a.IsLoopback() &&
		slices.ContainsFunc(p.Joining.LAN.RetryJoin, func(s string) bool { return !loopback(s) }) {
		bad = true
		p.found.Add(condition.AddressIsLoopback, "the agent advertises %s, which other machines cannot reach", a)
	}
	interfaces, _ := p.host.Interfaces() // the configuration's check reports an error
	for _, i := range interfaces {
		if a := p.Addresses.AdvertiseLAN; i.ForGuests() && slices.Contains(i.Addrs, a) {
			bad = true
			p.found.Add(condition.AddressForGuests,
				"the agent advertises %s on %s, which only this machine's containers or virtual machines can reach", a, i.Name)
		}
	}
	if !bad && p.Addresses.AdvertiseLAN.IsValid() { // p.configuration reports an undetermined advertise address
		p.found.Pass("addresses", "bound to %s, %s is advertised", p.Addresses.Bind, p.Addresses.AdvertiseLAN)
	}
	onLoopback := func(a netip.AddrPort) bool { return a.Port() == 0 || a.Addr().IsLoopback() || a.Addr().IsUnspecified() }
	if at := p.Addresses.HTTP; !bad && len(at) > 0 && !slices.ContainsFunc(at, onLoopback) {
		p.found.Add(condition.HTTPNotOnLoopback, "HTTP listens at %s, so commands do not find the agent at 127.0.0.1", at[0])
	}
}

// own returns the addresses of this machine.
func (p *checker) own() (out []string) {
	ifaces, err := p.host.Interfaces()
	if err != nil {
		return []string{"(they cannot be listed: " + err.Error() + ")"}
	}
	for _, i := range ifaces {
		for _, a := range i.Addrs {
			out = append(out, a.String())
		}
	}
	return out
}

func loopback(hostPort string) bool {
	a, err := netip.ParseAddr(hostOf(hostPort))
	return (err == nil && a.IsLoopback()) || hostOf(hostPort) == "localhost"
}

// hostOf returns the host part of a join address.
func hostOf(s string) string {
	if host, _, err := net.SplitHostPort(s); err == nil {
		return host
	}
	return strings.Trim(s, "[]")
}

// explainsJoin reports whether the agent has already said why the addresses in retry_join or retry_join_wan fail.
func (p *checker) explainsJoin(key string) bool {
	if key == "retry_join_wan" {
		return p.found.Has(condition.WANJoinFails)
	}
	return slices.ContainsFunc([]condition.Problem{
		condition.JoinUnreachable, condition.JoinRefused, condition.GossipKeyDiffers, condition.GossipKeyMissing, condition.JoinsOnlyItself,
	}, p.found.Has)
}

// joining checks retry_join and retry_join_wan.
func (p *checker) joining(ctx context.Context) {
	if p.enrolled && len(p.members) > 1 {
		p.found.Pass("joining", "the agent saves the addresses of its servers with its identity")
		return
	}
	p.joinAddresses(ctx, "retry_join", p.Joining.LAN.RetryJoin, p.Addresses.AdvertiseLAN)
	if len(p.Joining.WAN.RetryJoin) > 0 {
		p.joinAddresses(ctx, "retry_join_wan", p.Joining.WAN.RetryJoin, p.Addresses.AdvertiseWAN)
	}
	if len(p.Joining.LAN.RetryJoin) > 0 || p.Server.Bootstrap || p.Dev || p.found.Has(condition.NoJoinAddress) {
		return
	}
	if len(p.members) > 1 {
		p.found.Pass("joining", "retry_join is empty, but the agent knows %d other members", len(p.members)-1)
		return
	}
	p.found.Add(condition.NoJoinAddress, "retry_join is empty: this agent is alone until another one joins it")
}

// joinAddresses resolves each address in list and reports those that fail. It also reports a list with fewer than two hosts besides
// this agent, because one host is a single point of failure.
func (p *checker) joinAddresses(ctx context.Context, key string, list []string, self netip.Addr) {
	if len(list) == 0 {
		return
	}
	if p.hidesCredentials(list) {
		p.found.Add(condition.JoinProviderUnchecked.With(key), "%s is not checked: the agent hides the provider's secrets", key)
		return
	}
	single := key == "retry_join" && p.Raft.Bootstrap
	seen := map[netip.Addr]bool{}
	others, unknown := 0, 0
	for _, text := range list {
		expanded := text
		if cloudjoin.Is(text) {
			if expanded = p.providerHosts(ctx, key, text); expanded == "" {
				unknown++
			}
		} else if strings.Contains(text, "{{") {
			var err error
			if expanded, err = p.host.Expand(text); err != nil {
				p.found.Add(condition.JoinTemplateInvalid.With(key), "%s: %q: %v", key, text, err)
				unknown++
				continue
			}
		}
		for one := range strings.FieldsSeq(expanded) {
			addrs, err := p.resolve(ctx, hostOf(one))
			if err != nil {
				unknown++
				p.found.Add(condition.JoinNameUnknown.With(key), "%s: %s does not resolve: %v", key, hostOf(one), err)
			}
			for _, a := range addrs {
				if a = a.Unmap(); !seen[a] && a != self && !(single && a.IsLoopback()) {
					others++
				}
				seen[a] = true
			}
		}
	}
	switch {
	case p.explainsJoin(key):
	case others > 1 || (unknown > 0 && others > 0):
		p.found.Pass("joining", "%s has %d other addresses", key, others)
	case others == 1:
		p.found.Add(condition.OneJoinAddress.With(key),
			"%s has only one other address: while that machine is down, this agent cannot join", key)
	case unknown > 0, p.onePerPort(list):
	case single:
		p.found.Pass("joining", "%s has only this agent's own address, which is enough for a single server", key)
	default:
		p.found.Add(condition.JoinsOnlyItself.With(key), "%s has only this agent's own address", key)
	}
}

// onePerPort reports whether list names a port other than this agent's gossip ports, which
// indicates another agent on the same machine.
func (p *checker) onePerPort(list []string) bool {
	for _, s := range list {
		if _, port, err := net.SplitHostPort(s); err == nil &&
			port != strconv.Itoa(p.Ports.SerfLAN) && port != strconv.Itoa(p.Ports.SerfWAN) {
			return true
		}
	}
	return false
}

func (p *checker) resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{a}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return p.lookup(ctx, name)
}
