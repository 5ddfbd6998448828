package dnsserver

import (
	"cmp"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
)

// This file decides which sockets a configuration needs.

const (
	maxUDPSockets      = 64 // for each address
	maxDefaultSockets  = 8
	maxSharedAddresses = 8
)

// endpoint is an address to listen on.
type endpoint struct {
	addr   netip.AddrPort
	family string // see family
	shared bool   // the machine may lack the address
	udp    int    // the number of UDP sockets; 0 for DNS over TLS

	machine, extra bool // see MachinePort
}

// name returns the name of a socket in the descriptor store. Socket 0 is the TCP socket.
func (e endpoint) name(socket int) string {
	return strings.ReplaceAll(fmt.Sprintf("dns%s-%s-%d", e.family, e.addr, socket), ":", "_")
}

// Shared returns SharedAddresses without the invalid ones, which Validate reports.
func (c *Config) Shared() (all []netip.Addr) {
	for _, text := range c.SharedAddresses {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a.Unmap())
		}
	}
	return all
}

func (c *Config) validateSockets(bad func(key, format string, args ...any)) {
	const key = "dns_config.shared_addresses"
	for _, text := range c.SharedAddresses {
		a, err := netip.ParseAddr(text)
		needsInterface := a.Is6() && a.IsLinkLocalUnicast()
		if err != nil || a.IsUnspecified() || a.IsMulticast() || needsInterface {
			bad(key, key+`: %q is not an address that clients can ask; write one such as "10.0.0.53", without a port or a prefix length`, text)
		}
	}
	if len(c.SharedAddresses) > maxSharedAddresses {
		bad(key, key+" has %d addresses, and the limit is %d", len(c.SharedAddresses), maxSharedAddresses)
	}
	if c.UDPSockets < 0 || c.UDPSockets > maxUDPSockets {
		bad("dns_config.udp_sockets", "dns_config.udp_sockets cannot be %d: use 1 to %d, or 0 for the default", c.UDPSockets, maxUDPSockets)
	}
}

// endpoints returns the endpoints to listen on, given the machine's number of CPUs.
func (c *Config) endpoints(cpus int) []endpoint {
	all := c.withShared(c.Addrs)
	for i, e := range all {
		byCPUs := min(max(cpus/2, 1), maxDefaultSockets)
		if e.addr.Addr().IsLoopback() || runtime.GOOS != "linux" { // one reader is enough for the machine's own programs
			byCPUs = 1
		}
		all[i].udp = cmp.Or(c.UDPSockets, byCPUs)
		all[i].machine = e.addr == c.MachinePort.Addr
		all[i].extra = all[i].machine && c.MachinePort.Extra
	}
	return append(all, c.withShared(c.TLSAddrs)...)
}

// withShared returns addrs plus any shared addresses that addrs do not already cover.
// The added addresses use the port of the first address.
func (c *Config) withShared(addrs []string) (all []endpoint) {
	shared := c.Shared()
	add := func(a netip.AddrPort) {
		all = append(all, endpoint{addr: a, family: family(a.Addr().String(), addrs), shared: slices.Contains(shared, a.Addr())})
	}
	for _, text := range addrs {
		if a, err := netip.ParseAddrPort(text); err == nil { // Validate reports the invalid ones
			add(a)
		}
	}
	for _, a := range shared {
		covers := func(e endpoint) bool {
			own := e.addr.Addr()
			return own == a || (own.IsUnspecified() && (e.family == "" || own.Is4() == a.Is4()))
		}
		if len(all) > 0 && !slices.ContainsFunc(all, covers) {
			add(netip.AddrPortFrom(a, all[0].addr.Port()))
		}
	}
	return all
}

// family returns the suffix ("4", "6" or "") to append to "tcp" or "udp" when binding host. As
// with HTTP, a wildcard address (0.0.0.0 or ::) is dual-stack unless an address of the other
// family is also configured.
func family(host string, all []string) string {
	ip, err := netip.ParseAddr(host)
	own, other := "6", (*netip.Addr).Is4
	if err != nil || ip.Is4() {
		own, other = "4", (*netip.Addr).Is6
	}
	if err != nil || !ip.IsUnspecified() {
		return own
	}
	for _, a := range all {
		if ap, err := netip.ParseAddrPort(a); err == nil {
			if ip := ap.Addr(); other(&ip) {
				return own
			}
		}
	}
	return ""
}
