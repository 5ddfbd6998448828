package backend

import (
	"maps"
	"strings"
)

// IsBranch reports whether a datacenter is or was enrolled as a branch.
func (s *Backend) IsBranch(datacenter string) bool {
	return s.Config.Branches != nil && s.Config.Branches()[strings.ToLower(datacenter)]
}

// InBranch reports whether this server belongs to a branch.
func (s *Backend) InBranch() bool { return s.IsBranch(s.Config.Datacenter) }

// TrustedDatacenters is like RemoteDatacenters, but omits the branches. A branch's replies must not block the other datacenters.
func (s *Backend) TrustedDatacenters() map[string][]RemoteServer {
	all := s.RemoteDatacenters()
	maps.DeleteFunc(all, func(name string, _ []RemoteServer) bool { return s.IsBranch(name) })
	return all
}

// TrustsDatacenter reports whether a datacenter is this server's own, or is known to be no branch.
func (s *Backend) TrustsDatacenter(datacenter string) bool {
	return s.Config.NoBranch == nil || strings.EqualFold(datacenter, s.Config.Datacenter) || s.Config.NoBranch(strings.ToLower(datacenter))
}
