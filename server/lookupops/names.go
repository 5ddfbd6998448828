package lookupops

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/lookups"
	"consul.internal/server/authz"
	"consul.internal/store/state"
)

// names reads the names of this datacenter with the rights of one token.
type names struct {
	v          *authz.Filter
	state      *state.State
	datacenter string
	domain     string // canonical
	zones      map[string]*dnszone.Zone
	parser     authdns.Chooser
}

func (s *Ops) namesFor(v *authz.Filter) *names {
	n := &names{v: v, state: s.Store.State(), datacenter: s.Config.Datacenter, zones: map[string]*dnszone.Zone{}}
	n.domain = catalog.Fold(strings.Trim(cmp.Or(s.Config.Domain, "consul"), ".")) + "."
	var opt authdns.Options
	opt.Domain, opt.AltDomain, opt.Datacenter = n.domain, s.Config.AltDomain, n.datacenter
	n.parser = authdns.NewChooser(opt, nil)
	_, zones := n.state.Zones(nil)
	for _, z := range zones {
		n.zones[z.Name] = z
	}
	return n
}

// zoneOf returns the closest zone above a name, or nil.
func (n *names) zoneOf(name string) *dnszone.Zone {
	for above := range dnszone.Upwards(name) {
		if z := n.zones[above]; z != nil {
			return z
		}
	}
	return nil
}

// parse returns what a DNS name means: a name of the catalog, or a record and the wildcards that may answer for it. It returns nil
// for an outside name. The results have a datacenter only if the text has one.
func (n *names) parse(text string) []lookups.Name {
	owner, err := dnszone.ParseName(text)
	if err != nil {
		return nil
	}
	parsed := n.parser.Parse(owner)
	if name, ok := parsed.InCatalog(); ok {
		return []lookups.Name{name}
	}
	if parsed.Kind != authdns.Outside && !parsed.Arpa {
		owner = strings.TrimSuffix(owner, parsed.Zone) + n.domain // it may end in alt_domain
	}
	z := n.zoneOf(owner)
	if z == nil {
		return nil
	}
	found := []lookups.Name{{Kind: lookups.Record, Label: owner}}
	for _, dc := range []string{"", n.datacenter} {
		if m := z.Find(owner, dc); m.Outcome != dnszone.Missing {
			found = append(found, lookups.Name{Kind: lookups.Record, Label: m.Name})
		}
	}
	return slices.Compact(found)
}

// need returns an error if the token may not read a name.
func (n *names) need(name lookups.Name) error {
	switch z := n.zoneOf(name.Label); {
	case name.IsListing():
	case name.Kind == lookups.Service:
		return n.v.Need(acl.Service, name.Label, acl.Read)
	case name.Kind == lookups.Node:
		return n.v.Need(acl.Node, name.Label, acl.Read)
	case name.Kind == lookups.Query:
		return n.v.Need(acl.Query, name.Label, acl.Read)
	case z != nil:
		return n.v.Need(acl.DNSZone, dnszone.Display(z.Name), acl.Read)
	}
	return nil
}

// ownersOf returns the names for which a user has written records in a zone.
func ownersOf(z *dnszone.Zone) (owners []lookups.Name) {
	seen := map[string]bool{}
	for s := range z.All() {
		if !s.Generated && !seen[s.Name] {
			seen[s.Name], owners = true, append(owners, lookups.Name{Kind: lookups.Record, Label: s.Name})
		}
	}
	return owners
}
