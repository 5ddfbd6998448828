//go:build !linux || portable

package configs

import (
	"net"
	"net/netip"
)

func subnetsByInterface(all []net.Interface) (map[int][]netip.Prefix, error) {
	found := map[int][]netip.Prefix{}
	for _, i := range all {
		addrs, _ := i.Addrs() // the interface may be gone
		found[i.Index] = subnetsOf(addrs)
	}
	return found, nil
}

func temporaryAddrs() map[netip.Addr]bool { return nil }

func defaultRouteInterfaces() map[string]bool { return nil }

func guestBridges() map[int]bool { return nil }
