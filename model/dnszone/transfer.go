package dnszone

import (
	"iter"
	"net/netip"
	"slices"
)

// Allows reports whether an address may transfer the zone without a key.
func (t *Transfer) Allows(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return slices.ContainsFunc(t.Allow, func(text string) bool {
		p, err := netip.ParsePrefix(text)
		return err == nil && p.Contains(a)
	})
}

// Transferable reports whether zone transfers include the set. They omit ALIAS sets, which secondaries cannot resolve, and
// per-datacenter sets, because a secondary has one copy for all datacenters. They also omit a wildcard directly below the agent's
// domain: on a secondary, it would match the catalog names that are not transferred, such as prepared queries.
func (s *Set) Transferable(domain string) bool {
	return s.Type != ALIAS && s.Datacenter == "" && !(IsWildcard(s.Name) && s.Name[2:] == domain)
}

// Withheld counts the non-empty sets that are not Transferable. It also returns the first such set by name, or nil.
func Withheld(sets iter.Seq[*Set], domain string) (n int, first *Set) {
	for s := range sets {
		if len(s.Data) == 0 || s.Transferable(domain) {
			continue
		}
		if n++; first == nil || s.compare(first) < 0 {
			first = s
		}
	}
	return n, first
}
