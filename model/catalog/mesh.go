package catalog

import (
	"hash/fnv"
	"net/netip"
	"strings"
	"time"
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

// Derived is a prefix for synthetic names that carry mesh data. Views treat these names as
// services, so they are pushed, relayed and saved like any other. Each prefix begins with a NUL
// byte, which a registered name cannot contain.
type Derived string

const (
	// Endpoints prefixes names that carry a service's proxies, native instances, resolver and
	// virtual address.
	Endpoints Derived = "\x00connect/"
	// Policy prefixes names that carry the config entries for one service's proxies, or for
	// AllServices. Every mesh service has such a name, even without entries, because a proxy must
	// distinguish "no intentions" from "unknown".
	Policy Derived = "\x00policy/"
	// Owner prefixes names that map a virtual address to its service.
	Owner Derived = "\x00owner/"
)

// AllServices is the name of the Policy that applies to every service.
const AllServices = "*"

// Of returns the derived name of a service or address.
func (d Derived) Of(name string) string { return string(d) + name }

// Cut is the inverse of Of. ok is false if derived does not have the prefix d.
func (d Derived) Cut(derived string) (name string, ok bool) {
	return strings.CutPrefix(derived, string(d))
}

// IsDerived reports whether a name is of any Derived kind.
func IsDerived(name string) bool { return name != "" && name[0] == 0 }

// Mesh is the data that a Derived name carries in addition to its instances and resolver.
type Mesh struct {
	Service string // the service that the name describes

	Virtual        string        `cbor:",omitempty"` // Endpoints: the virtual address
	ConnectTimeout time.Duration `cbor:",omitempty"` // Endpoints: the resolver's connect timeout

	Entries          string `cbor:",omitempty"` // Policy: a JSON list of config entries
	DefaultIntention string `cbor:",omitempty"` // Policy of AllServices: the server's default_intention_policy
	ACLDeny          bool   `cbor:",omitempty"` // Policy of AllServices: the server's acl.default_policy is deny
}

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
