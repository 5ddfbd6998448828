package dnszone

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
)

// maxUncopied is the maximum number of names in Info.Uncopied.
const maxUncopied = 10

// Uncopied returns the first names that a secondary zone delegates to its own primary, and for which exists reports no zone.
// These names stop resolving when the primary fails, although the copy is meant to survive such a failure.
// Active Directory delegates _msdcs in this way.
func (z *Zone) Uncopied(exists func(zone string) bool) (names []string) {
	if z.Settings.Type() != Secondary || z.Empty() {
		return nil
	}
	for s := range z.All() {
		if s.Type == NS && s.Name != z.Name && !exists(s.Name) && slices.ContainsFunc(s.Data, z.namesPrimary) {
			names = append(names, Display(s.Name))
		}
	}
	slices.Sort(names)
	return names[:min(len(names), maxUncopied)]
}

// namesPrimary reports whether the data of an NS record is a name server of z itself, or a host with the address of its primary.
func (z *Zone) namesPrimary(d Data) bool {
	host := catalog.Fold(NS.Target(d))
	same := func(other Data) bool { return catalog.EqualFold(NS.Target(other), host) }
	if own := z.Get(Key{Name: z.Name, Type: NS}); own != nil && slices.ContainsFunc(own.Data, same) {
		return true
	}
	for _, s := range z.At(host) {
		if !s.Type.IsAddress() {
			continue
		}
		for _, rr := range s.RRs(host) {
			isPrimary := func(text string) bool {
				primary, err := netip.ParseAddrPort(text)
				return err == nil && primary.Addr().String() == dns.Field(rr, 1)
			}
			if slices.ContainsFunc(z.Settings.Source.Primaries, isPrimary) {
				return true
			}
		}
	}
	return catalog.EqualFold(z.SOA().Ns, host)
}

// uncopiedText returns the problem and the remedy for a name in z.Uncopied.
func (z Description) uncopiedText(name string) (problem, remedy string) {
	remedy = "copy that zone too"
	if primaries := z.Source.Primaries; len(primaries) > 0 {
		remedy += fmt.Sprintf(`, with "consul dns zone create -primary=%s %s"`, shell.Word(primaries[0]), shell.Args(name))
	}
	problem = fmt.Sprintf("secondary zone %s delegates %s to its own primary, so those names fail while the primary is down", z.Name, name)
	return problem, remedy
}

// Remarks describes what is missing from the copy of a secondary zone.
func (z Description) Remarks() []string {
	lines := z.Copy.Remarks()
	for _, name := range z.Uncopied {
		problem, remedy := z.uncopiedText(name)
		lines = append(lines, problem+"; "+remedy)
	}
	return lines
}
