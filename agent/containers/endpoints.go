package containers

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// maxPorts limits the ports of one container that are registered.
const maxPorts = 64

// endpoint is a container port and the address at which clients reach it.
type endpoint struct {
	port string // port number inside the container
	udp  bool
	at   netip.AddrPort // the IP is unset if the node has no address of the published IP family
	// hosts is true if the container uses host networking. The port may then belong to any program on the host.
	hosts bool
	// oneFamily is true if the node has both an IPv4 and an IPv6 address, but the port is not published on Config.OtherAddress.
	oneFamily bool
}

// parsePort parses a decimal port number. It returns 0 if text is invalid or has a leading zero.
func parsePort(text string) uint16 {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || text[0] == '0' {
		return 0
	}
	return uint16(n)
}

// endpoints returns the ports of the container at which it offers services, sorted.
func (conv *converter) endpoints() ([]endpoint, error) {
	c, err := conv.container.network()
	if err != nil {
		return nil, err
	}
	label := conv.values["NETWORK"]
	network, joined := c.NetworkSettings.Networks[cmp.Or(label, conv.cfg.Network)]
	switch {
	case c.HostConfig.NetworkMode == "host":
		if label != "" && label != "host" {
			conv.notef("SERVICE_NETWORK has no effect in the host's network: remove it")
		}
		return conv.exposed(c, conv.cfg.Address, true), nil
	case joined:
		addr, err := netip.ParseAddr(cmp.Or(network.IPAddress, network.GlobalIPv6Address))
		if err != nil {
			return nil, fmt.Errorf("it has no address in the network %q: publish a port instead", cmp.Or(label, conv.cfg.Network))
		}
		return conv.exposed(c, addr, false), nil
	case label != "":
		return nil, fmt.Errorf("it is not in the network %.64q: connect it, or correct SERVICE_NETWORK", label)
	}
	return conv.published(c), nil
}

// suffix returns the port suffix of the endpoint's default service ID, such as ":53:udp".
func (e endpoint) suffix() string {
	if e.udp {
		return ":" + e.port + ":udp"
	}
	return ":" + e.port
}

// declared returns the set of ports, such as 80/tcp, that c exposes or publishes, or that a per-port setting in values mentions.
func declared(c *container, values settings) settings {
	specs := settings{}
	for spec := range c.Config.ExposedPorts {
		specs[spec] = ""
	}
	for spec := range c.HostConfig.PortBindings {
		specs[spec] = ""
	}
	for key := range values {
		port, name := split(key)
		if _, udp := specs[port+"/udp"]; !udp && port != "" && name != "IGNORE" {
			specs[port+"/tcp"] = ""
		}
	}
	return specs
}

// exposed returns an endpoint at addr for each port that the container declares. If it declares no ports, exposed uses the ports of
// owner, the container whose network namespace it shares.
func (conv *converter) exposed(owner *container, addr netip.Addr, hosts bool) (all []endpoint) {
	specs := declared(conv.container, conv.values)
	if len(specs) == 0 {
		specs = declared(owner, nil)
	}
	for _, spec := range specs.sorted() {
		if e, ok := endpointOf(spec); ok {
			e.at, e.hosts = netip.AddrPortFrom(addr, parsePort(e.port)), hosts
			all = append(all, e)
		}
	}
	return all
}

// published returns an endpoint for each port that owner publishes on the host. owner is the container that owns the network
// namespace. If conv.container only shares that namespace and declares its own ports, the result is limited to those ports.
func (conv *converter) published(owner *container) (all []endpoint) {
	ports, own := owner.NetworkSettings.Ports, map[string]bool{}
	if owner != conv.container {
		for spec := range declared(conv.container, conv.values) {
			port, _, _ := strings.Cut(spec, "/")
			own[port] = true
		}
	}
	for _, spec := range slices.Sorted(maps.Keys(ports)) {
		e, ok := endpointOf(spec)
		best := 0
		for _, b := range ports[spec] {
			if at, rank := conv.reach(b); rank > best {
				e.at, best = at, rank
			}
		}
		e.oneFamily = conv.cfg.OtherAddress.IsValid() && !slices.ContainsFunc(ports[spec], func(b binding) bool {
			at, _ := conv.reach(b)
			return at.Port() == e.at.Port() && (b.HostIP == "" || at.Addr() == conv.cfg.OtherAddress)
		})
		if ok && best > 0 && (len(own) == 0 || own[e.port]) {
			all = append(all, e)
		}
	}
	return all
}

// reach returns the address at which clients reach a published port, and a rank for choosing among bindings. A higher rank is
// better, and 0 means that the binding is invalid.
func (conv *converter) reach(b binding) (at netip.AddrPort, rank int) {
	port := parsePort(b.HostPort)
	addr, err := netip.ParseAddr(cmp.Or(b.HostIP, conv.cfg.Address.String()))
	switch {
	case err != nil || port == 0:
		return at, 0
	case addr == conv.cfg.Address, addr.IsUnspecified() && addr.Is4() == conv.cfg.Address.Is4():
		return netip.AddrPortFrom(conv.cfg.Address, port), 5
	case addr.IsLoopback():
		return netip.AddrPortFrom(addr, port), 2
	case !addr.IsUnspecified():
		return netip.AddrPortFrom(addr, port), 4
	case conv.cfg.OtherAddress.IsValid():
		return netip.AddrPortFrom(conv.cfg.OtherAddress, port), 3
	}
	return netip.AddrPortFrom(netip.Addr{}, port), 1
}

// endpointOf parses the engine's name of a port, such as 80/tcp.
func endpointOf(spec string) (endpoint, bool) {
	port, protocol, _ := strings.Cut(spec, "/")
	return endpoint{port: port, udp: protocol == "udp"}, parsePort(port) != 0 && (protocol == "tcp" || protocol == "udp")
}
