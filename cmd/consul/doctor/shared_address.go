package doctor

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"

	"consul.internal/cmd/consul/announce"
	"consul.internal/configs"
	"consul.internal/dnsserver/readiness"
	"consul.internal/model/condition"
)

const sharedCheck = "shared address"

// sharedAddresses checks the set-up of docs/guides/shared-address.md.
func (p *checker) sharedAddresses(ctx context.Context) {
	shared := p.DNS.Shared()
	if len(shared) == 0 {
		return
	}
	if p.Ports.DNS != 53 {
		p.found.Add(condition.SharedAddressPort, "ports.dns is %d, but DHCP cannot tell clients a port", p.Ports.DNS)
	}
	if p.DNS.NeedsCookieSecret() {
		p.found.Add(condition.SharedAddressCookies,
			"this agent's DNS cookies do not exempt a client from the limits of the other agents")
	}
	if !p.HTTP.On() {
		p.found.Add(condition.SharedAddressWithoutHTTP, "the HTTP API is off, so nothing can read the agent's state")
	}
	p.sharedSource(shared)
	if !p.answers {
		return
	}
	switch status, err := announce.ReadStatus(ctx, p.client); {
	case err != nil:
		p.found.Add(condition.SharedAddressStateUnknown, "could not read the agent's state: %v", err)
	case status.State == readiness.Down:
		p.found.Add(condition.DNSDown.As(condition.Degraded).Under("shared address"), "the agent is down: %s", status.Reason)
	case !slices.Equal(status.SharedAddresses, shared):
		p.found.Add(condition.RestartNeeded.Under("shared address").Detailed("restart the agent"),
			"the agent listens on %v, but the configuration has %v", status.SharedAddresses, shared)
	default:
		p.found.Pass(sharedCheck, "the agent is %s: %s", status.State, status.Reason)
		p.addressUnit(shared)
	}
}

// addressUnit checks that the state of a responding agent reaches a routing daemon.
func (p *checker) addressUnit(shared []netip.Addr) {
	exists := func(path string) bool {
		_, err := os.Stat(p.etc(path))
		return !os.IsNotExist(err)
	}
	routes, vrrp := exists("/run/bird/bird.ctl") || exists("/run/frr/zebra.pid"), exists("/run/keepalived.pid")
	interfaces, _ := p.host.Interfaces() // the check of the addresses reports an error
	offered := slices.ContainsFunc(interfaces, func(i configs.Interface) bool {
		return announce.Owns(i.Name) && slices.ContainsFunc(i.Addrs, func(a netip.Addr) bool { return slices.Contains(shared, a) })
	})
	priority, _ := readLine(p.etc(announce.PriorityFile)) // Stat reports a missing file
	switch info, err := os.Stat(p.etc(announce.PriorityFile)); {
	case err != nil:
		p.found.Add(condition.AddressUnitOff, "the unit consul-address has not run, so no routing daemon learns the state")
	case p.now().Sub(info.ModTime()) > announce.Lifetime || priority == "0":
		p.found.Add(condition.AddressUnitDown, "the unit consul-address has stopped, or considers the agent to be down")
	case routes && !vrrp && !offered:
		p.found.Add(condition.AddressNotAnnounced, "the address is not on an interface that BIRD or FRR announces")
	case vrrp && !routes && offered:
		p.found.Add(condition.AddressHeldTwice, "this machine has the address even while keepalived assigns it to another machine")
	case !routes && !vrrp:
		p.found.Add(condition.NoRoutingDaemon, "found no routing daemon")
	default:
		p.found.Pass(sharedCheck, "the unit consul-address and a routing daemon run")
	}
}

// sharedSource reports a recursor, secondary or server that the kernel would contact from a shared address.
func (p *checker) sharedSource(shared []netip.Addr) {
	peers := slices.Clone(p.DNS.Transfer.Notify)
	for _, u := range p.DNS.Recursion.Upstreams {
		peers = append(peers, u.Addr)
	}
	for _, m := range slices.Concat(p.members, p.wan) {
		if a, err := netip.ParseAddr(m.Addr); err == nil && m.Tags["role"] == "consul" {
			peers = append(peers, netip.AddrPortFrom(a, m.Port))
		}
	}
	for _, peer := range peers {
		if from := sourceFor(peer); slices.Contains(shared, from) {
			p.found.Add(condition.SharedAddressIsSource,
				"traffic to %s leaves from %s, so its replies may reach another machine", peer.Addr(), from)
			return
		}
	}
}

// sourceFor returns the source address that the kernel chooses, or the zero Addr if there is no route. It sends nothing.
func sourceFor(peer netip.AddrPort) netip.Addr {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(peer))
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
