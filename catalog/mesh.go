package catalog

import (
	"hash/fnv"
	"net/netip"
	"strings"
	"time"
)

// TaggedVirtual is the tag of a service's virtual address.
const TaggedVirtual = "consul-virtual"

// MeshService returns the service that clients of the mesh reach through s: the destination of
// a proxy, or s itself if it is native; "" for others.
func (s *Service) MeshService() string {
	switch {
	case s.Proxy.DestinationServiceName != "":
		return s.Proxy.DestinationServiceName
	case s.Connect.Native:
		return s.Name
	}
	return ""
}

// Derived is the prefix of synthetic names that carry mesh data. Views treat them as
// services, so that they are pushed, relayed and saved like any other name. They begin with a
// NUL byte, which no registration has.
type Derived string

const (
	// Endpoints has the proxies and native instances of a service, its resolver and its virtual
	// address.
	Endpoints Derived = "\x00connect/"
	// Policy has the config entries that the proxies of a service obey, or those of AllServices.
	// It exists for every service of the mesh, even without entries: a proxy must tell "no
	// intentions" from "not known".
	Policy Derived = "\x00policy/"
	// Owner has the service that a virtual address belongs to.
	Owner Derived = "\x00owner/"
)

// AllServices is the name of the Policy that applies to every service.
const AllServices = "*"

// Of returns the derived name of a service or address.
func (d Derived) Of(name string) string { return string(d) + name }

// Cut is the inverse of Of. ok is false for names of another kind.
func (d Derived) Cut(derived string) (name string, ok bool) {
	return strings.CutPrefix(derived, string(d))
}

// IsDerived reports whether a name is of any Derived kind.
func IsDerived(name string) bool { return name != "" && name[0] == 0 }

// Mesh is the content of a Derived name, besides its instances and resolver.
type Mesh struct {
	Service string // the service that the name describes

	Virtual        string        `cbor:",omitempty"` // Endpoints: the virtual address
	ConnectTimeout time.Duration `cbor:",omitempty"` // Endpoints: of the resolver

	Entries          string `cbor:",omitempty"` // Policy: a JSON list of config entries
	DefaultIntention string `cbor:",omitempty"` // Policy of AllServices: the server's default_intention_policy
	ACLDeny          bool   `cbor:",omitempty"` // Policy of AllServices: the server's acl.default_policy is deny
}

// Each datacenter gives its services addresses in 240.0.0.0/8. The rest of 240.0.0.0/4, without
// 255.0.0.0/8, has a /16 for each remote datacenter. A hash of the datacenter's name selects
// it, so that all agents agree without storing anything.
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

// RemoteVirtual returns the address by which other datacenters reach a virtual address of
// datacenter. ok is false if ParseVirtual could not reverse that with the known datacenters.
func RemoteVirtual(datacenter string, own netip.Addr, known []string) (remote netip.Addr, ok bool) {
	block, a := remoteBlock(datacenter), own.As16()
	remote = netip.AddrFrom4([4]byte{block[0], block[1], a[14], a[15]})
	dc, back, ok := ParseVirtual(remote, known)
	return remote, ok && back == own && EqualFold(dc, datacenter)
}

// ParseVirtual returns the datacenter of a virtual address, "" for the agent's own, and the
// address that it has there. ok is false unless exactly one datacenter fits.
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
