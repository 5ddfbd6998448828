package configs

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// sourceText is the content of a configuration file or of -hcl.
type sourceText struct {
	name, format string
	text         []byte
}

// destination holds the node name and addresses for an agent that moves to a new address. The name is carried over because DHCP may
// also have changed the host name, which must not rename the node.
type destination struct {
	nodeName  string
	addresses Addresses
}

// Advertised returns the advertised addresses in a fixed order, AdvertiseLAN first. An unset address is the zero Addr.
func (a *Addresses) Advertised() []netip.Addr {
	return []netip.Addr{
		a.AdvertiseLAN, a.AdvertiseLANIPv4, a.AdvertiseLANIPv6, a.AdvertiseWAN, a.AdvertiseWANIPv4, a.AdvertiseWANIPv6,
	}
}

// Relocate re-evaluates the address settings after the machine has lost the given addresses. Each new advertised address must be on
// the same interface as the old address, whose interface is given by interfaceOf. If the agent cannot move, the error says why.
func (s *Settings) Relocate(host Host, lost []netip.Addr, interfaceOf func(netip.Addr) string) (Addresses, error) {
	r := &locator{
		findings: &findings{where: s.where}, f: &s.effective, host: host,
		only: interfaceOf(s.Addresses.AdvertiseLAN), last: s.Addresses.chosen,
	}
	next := r.addresses(s.Ports)
	if err := r.err(); err != nil {
		return next, err
	}
	isLost := func(a netip.Addr) bool { return slices.Contains(lost, a.WithZone("")) }
	replaced := false
	for i, old := range s.Addresses.Advertised() {
		switch now, iface := next.Advertised()[i], interfaceOf(old); {
		case now == old:
		case iface == "" || host.InterfaceOf(now) != iface:
			return next, fmt.Errorf("the configuration now resolves to %s, which is not on the interface of %s", now, old)
		case isLost(old):
			replaced = true
		}
	}
	if !replaced || isLost(next.AdvertiseLAN) {
		return next, errors.New("the configuration names the lost address; only one from a template or from 0.0.0.0 can change")
	}
	for _, at := range slices.Concat(next.DNS, next.DNSTLS, next.HTTP, next.HTTPS, next.Steered) {
		if isLost(at.Addr()) {
			return next, fmt.Errorf("client_addr or the block addresses names the lost address %s", at.Addr())
		}
	}
	return next, nil
}

// MovedTo returns new settings with the given node name and the addresses from Relocate. It reuses the configuration text that s
// was loaded from, so file edits that the operator has not reloaded have no effect.
func (s *Settings) MovedTo(host Host, nodeName string, to Addresses) (*Settings, error) {
	l := newLoader(s.input)
	for _, t := range s.texts {
		l.text(t.name, t.text, t.format)
	}
	next, _, err := l.resolve(host, &destination{nodeName, to})
	return next, err
}
