package configs

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
)

// The product creates these interfaces. Their addresses do not identify the machine.
const (
	ResolverInterface = "consul-dns"   // of "consul resolver"
	ReadyInterface    = "consul-ready" // of "consul announce"
	StaleInterface    = "consul-stale"
)

// Interface is a network interface that is up.
type Interface struct {
	Name         string
	Addrs        []netip.Addr
	Subnets      []netip.Prefix // the addresses with their prefix lengths
	Temporary    []netip.Addr   // the IPv6 privacy addresses among Addrs, which expire and do not return after a reboot
	DefaultRoute bool           // a default route leaves through it
	GuestBridge  bool           // it is a bridge whose ports, if any, all lead to containers and virtual machines
}

// guestNames matches the interfaces of programs that run containers and virtual machines.
var guestNames = regexp.MustCompile(`^(docker|br-[0-9a-f]{12}$|podman|cni|flannel|cali|vxlan\.calico|tunl0$|cilium_|weave|` +
	`kube-|nodelocaldns$|nomad$|virbr|lxcbr|lxdbr|incusbr|vboxnet|vmnet)`)

// ForGuests reports whether the interface serves only the containers or virtual machines of this machine.
func (i Interface) ForGuests() bool {
	return !i.DefaultRoute && (i.GuestBridge || guestNames.MatchString(i.Name))
}

func (i Interface) isOurs() bool {
	return i.Name == ResolverInterface || i.Name == ReadyInterface || i.Name == StaleInterface
}

// Stable returns the addresses of the interface that can identify the machine, in the kernel's order.
func (i Interface) Stable() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(i.Addrs), func(a netip.Addr) bool {
		return i.isOurs() || !a.IsGlobalUnicast() || slices.Contains(i.Temporary, a)
	})
}

// closeness rates a, an address of the interface, as a replacement for former. The smaller the subnet that contains both
// addresses, the higher the result. It is 1 if they share only their IP family, and 0 if they do not.
func (i Interface) closeness(a, former netip.Addr) int {
	for _, subnet := range i.Subnets {
		if subnet.Addr() == a && subnet.Contains(former) {
			return sameSubnet + subnet.Bits()
		}
	}
	if a.BitLen() == former.BitLen() {
		return 1
	}
	return 0
}

// sameSubnet is the lowest closeness of two addresses in one subnet.
const sameSubnet = 2

// closest returns the best replacement for former among the candidates. An earlier candidate wins a tie.
func (i Interface) closest(candidates []netip.Addr, former netip.Addr) netip.Addr {
	subnets := map[netip.Addr][]netip.Prefix{}
	for _, subnet := range i.Subnets {
		subnets[subnet.Addr()] = append(subnets[subnet.Addr()], subnet)
	}
	rate := func(a netip.Addr) int { return Interface{Subnets: subnets[a]}.closeness(a, former) }
	return slices.MaxFunc(candidates, func(a, b netip.Addr) int { return rate(a) - rate(b) })
}

// Lasting returns the corresponding stable address if a is a temporary address. Otherwise it returns a.
func Lasting(all []Interface, a netip.Addr) netip.Addr {
	return holder(all, a).lasting(a)
}

func (i Interface) lasting(a netip.Addr) netip.Addr {
	if !slices.Contains(i.Temporary, a) {
		return a
	}
	stable := slices.DeleteFunc(i.Stable(), netip.Addr.Is4)
	if len(stable) == 0 {
		return a
	}
	return i.closest(stable, a)
}

// IsOurs reports whether a is on an interface that the product has created.
func IsOurs(all []Interface, a netip.Addr) bool { return holder(all, a).isOurs() }

// carrierNAT is the shared address space of RFC 6598, private in practice.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// IsPrivate reports whether a is in a range that the internet does not route.
func IsPrivate(a netip.Addr) bool { return a.IsPrivate() || carrierNAT.Contains(a) }

// holder returns the interface that has a, or the zero Interface.
func holder(all []Interface, a netip.Addr) Interface {
	for _, i := range all {
		if slices.Contains(i.Addrs, a.WithZone("")) {
			return i
		}
	}
	return Interface{}
}

func interfaces() ([]Interface, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	subnets, err := subnetsByInterface(all)
	if err != nil {
		return nil, err
	}
	temporary, routed, bridges := temporaryAddrs(), defaultRouteInterfaces(), guestBridges()
	var out []Interface
	for _, i := range all {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		found := Interface{Name: i.Name, Subnets: subnets[i.Index], DefaultRoute: routed[i.Name], GuestBridge: bridges[i.Index]}
		for _, subnet := range found.Subnets {
			found.Addrs = append(found.Addrs, subnet.Addr())
			if temporary[subnet.Addr()] {
				found.Temporary = append(found.Temporary, subnet.Addr())
			}
		}
		out = append(out, found)
	}
	return out, nil
}

func allAddrs() (out []netip.Addr, _ error) {
	addrs, err := net.InterfaceAddrs()
	for _, subnet := range subnetsOf(addrs) {
		out = append(out, subnet.Addr())
	}
	return out, err
}

func subnetsOf(addrs []net.Addr) (out []netip.Prefix) {
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil { // net prints an IPv4 address in its own form
			out = append(out, p)
		}
	}
	return out
}
