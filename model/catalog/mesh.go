package catalog

import (
	"hash/fnv"
	"net/netip"
)

// TaggedVirtual is the TaggedAddresses key for a service's virtual address.
const TaggedVirtual = "consul-virtual"

// MeshService returns the name of the service that mesh clients reach through s: the destination
// if s is a proxy, s.Name if s is mesh-native, and "" otherwise.
func (s *Service) MeshService() string {
	switch {
	case s.Proxy.DestinationServiceName != "":
		return s.Proxy.DestinationServiceName
	case s.Connect.Native:
		return s.Name
	}
	return ""
}

// AllServices is the name that matches every service in an intention or a policy.
const AllServices = "*"

// Each datacenter assigns its services addresses from 240.0.0.0/8. The rest of 240.0.0.0/4, except
// 255.0.0.0/8, is divided into one /16 per remote datacenter. The block is chosen by hashing the
// datacenter's name, so all agents agree without storing anything.
const (
	virtualOctet = 240
	remoteBlocks = 14 << 8
)

// VirtualAddress returns the n-th virtual address of a datacenter.
func VirtualAddress(n uint32) netip.Addr {
	return netip.AddrFrom4([4]byte{virtualOctet, byte(n >> 16), byte(n >> 8), byte(n)})
}

func remoteBlock(datacenter string) [2]byte {
	h := fnv.New32a()
	_, _ = h.Write([]byte(Fold(datacenter)))
	n := h.Sum32() % remoteBlocks
	return [2]byte{virtualOctet + 1 + byte(n>>8), byte(n)}
}

// RemoteVirtual translates a virtual address in the given datacenter to the address that other
// datacenters use for it. ok is false if ParseVirtual, given the known datacenters, could not
// reverse the translation.
func RemoteVirtual(datacenter string, own netip.Addr, known []string) (remote netip.Addr, ok bool) {
	block, a := remoteBlock(datacenter), own.As16()
	remote = netip.AddrFrom4([4]byte{block[0], block[1], a[14], a[15]})
	dc, back, ok := ParseVirtual(remote, known)
	return remote, ok && back == own && EqualFold(dc, datacenter)
}

// ParseVirtual returns the datacenter that addr belongs to ("" for the local one) and the
// corresponding address within that datacenter. ok is false unless exactly one datacenter matches.
func ParseVirtual(addr netip.Addr, known []string) (datacenter string, own netip.Addr, ok bool) {
	if !addr.Is4() {
		return "", addr, false
	}
	a := addr.As4()
	if a[0] == virtualOctet {
		return "", addr, true
	}
	for _, dc := range known {
		if remoteBlock(dc) == [2]byte(a[:2]) && dc != datacenter {
			if datacenter != "" {
				return "", addr, false
			}
			datacenter = dc
		}
	}
	return datacenter, netip.AddrFrom4([4]byte{virtualOctet, 0, a[2], a[3]}), datacenter != ""
}
