package zoneops

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/server/authz"
	"github.com/miekg/dns"
)

// This file checks the names written to a DNS zone against the names that the catalog serves.

// domain returns the agent's domain as a canonical name.
func (s *Ops) domain() string { return canonicalDomain(cmp.Or(s.Config.Domain, "consul")) }

func canonicalDomain(domain string) string { return dns.CanonicalName(strings.TrimPrefix(domain, ".")) }

// parse parses a name as the DNS server does.
func (s *Ops) parse(name string) authdns.Name { return s.names().Parse(name) }

// names returns a zone without data, which can only parse names.
func (s *Ops) names() *authdns.Zone {
	opt := authdns.Options{}
	opt.Domain, opt.AltDomain = s.domain(), s.Config.AltDomain
	return authdns.New(opt, nil, nil)
}

// reserved reports whether a name is within the agent's domain, and belongs to the catalog.
func (s *Ops) reserved(name string) bool {
	if !dnszone.Within(name, s.domain()) {
		return false
	}
	labels := dns.SplitDomainName(strings.TrimSuffix(name, s.domain()))
	return dnszone.Reserved(labels) || s.isDatacenter(labels[len(labels)-1])
}

func (s *Ops) isDatacenter(name string) bool {
	same := func(dc string) bool { return catalog.EqualFold(dc, name) }
	return same(s.Config.Datacenter) || slices.ContainsFunc(s.Datacenters(), same)
}

// inAltDomain reports whether a name is in alt_domain, which mirrors the agent's domain.
func (s *Ops) inAltDomain(name string) bool {
	return s.Config.AltDomain != "" && s.parse(name).Zone == canonicalDomain(s.Config.AltDomain)
}

const reservedNames = "the catalog answers the name, or may do so later: " +
	"avoid the labels service, node, addr, query, connect, virtual and ingress, ns, a leading underscore, and the names of datacenters"

// admitZone returns an error if a zone must not be created.
func (s *Ops) admitZone(name string) error {
	switch {
	case s.inAltDomain(name):
		return fault.Newf(fault.Invalid, "DNS zone %s is within alt_domain, which has the names of %s: use that domain",
			dnszone.Display(name), dnszone.Display(s.domain()))
	case name != s.domain() && s.reserved(name):
		return fault.Newf(fault.Invalid, "DNS zone %s: %s", dnszone.Display(name), reservedNames)
	}
	return nil
}

// checkNames refuses records that would never be answered, and ALIAS records that lead nowhere.
func (s *Ops) checkNames(p *dnszone.Patch) error {
	inDomain := dnszone.Within(p.Head.Name, s.domain())
	for _, set := range p.Sets {
		switch {
		case len(set.Data) == 0, set.Generated:
		case inDomain && s.reserved(set.Name):
			return dnszone.Refuse(set, reservedNames)
		case set.Type != dnszone.ALIAS:
		case set.Target() == set.Name:
			return dnszone.Refuse(set, "the record closes a loop: it leads to its own name")
		case !new(s.parse(set.Target())).Aliasable():
			return dnszone.Refuse(set, "%s is not the name of a service, a prepared query or a node, such as web.service.%s: use a CNAME",
				dnszone.Display(set.Target()), dnszone.Display(s.domain()))
		}
	}
	return nil
}

// authorizeSets returns an error unless the token may read the target of each ALIAS in p. Writing a name that lies within a child
// zone also requires write access to that child zone.
func (s *Ops) authorizeSets(v *authz.Filter, p *dnszone.Patch) error {
	resources := map[authdns.Kind]acl.Resource{authdns.Service: acl.Service, authdns.Node: acl.Node, authdns.Query: acl.Query}
	_, all := s.Store.State().Zones(nil)
	below := dnszone.ListOf(slices.DeleteFunc(all, func(z *dnszone.Zone) bool { return len(z.Name) <= len(p.Head.Name) }))
	for _, set := range p.Sets {
		if child, ok := below.Closest(set.Name); ok && len(set.Data) > 0 {
			if err := v.Need(acl.DNSZone, dnszone.Display(child.Name), acl.Write); err != nil {
				return err
			}
		}
		if set.Type == dnszone.ALIAS && len(set.Data) > 0 {
			target := s.parse(set.Target())
			if err := v.Need(resources[target.Kind], target.Label, acl.Read); err != nil {
				return err
			}
		}
	}
	return nil
}

// zoneWarnings returns warnings about records and settings in p that will not work as intended. z is the zone after the write.
func (s *Ops) zoneWarnings(v *authz.Filter, p *dnszone.Patch, z *dnszone.Zone) (list warning.List) {
	_, all := s.Store.State().Zones(nil)
	zones, kinds := dnszone.ListOf(all), map[string]bool{}
	warn := func(set *dnszone.Set, format string, args ...any) {
		if !kinds[format] { // warn once per kind of problem, since an import may have thousands
			kinds[format] = true
			list.Addf("%s: "+format, append([]any{set.Key()}, args...)...)
		}
	}
	elsewhere := func(name string) bool {
		closest, _ := zones.Closest(name)
		return closest.Name != z.Name || s.reserved(name)
	}
	warnOfFlaw := func(set *dnszone.Set) {
		const dot = "check whether a zone file lacks the final dot"
		switch flaw, target := z.Flaw(set, elsewhere); flaw {
		case dnszone.NoDomain:
			warn(set, "the data names %s, which has no domain: write the whole name", dnszone.Display(target))
		case dnszone.HostIsCNAME:
			warn(set, "the data names %s, which is a CNAME, and not all programs follow it: name the host itself", dnszone.Display(target))
		case dnszone.NoAddress:
			warn(set, "the data names %s, which has no address yet: add one, or "+dot, dnszone.Display(target))
		case dnszone.LostDot:
			warn(set, "the data names %s, which does not exist yet: "+dot, dnszone.Display(target))
		case dnszone.NoFlaw:
		}
	}
	for _, set := range p.Sets {
		if len(set.Data) == 0 {
			continue
		}
		closest, _ := zones.Closest(set.Name)
		m, address := z.Find(set.Name, set.Datacenter), set.Type.IsAddress()
		inDomain := dnszone.Within(set.Name, s.domain()) || s.inAltDomain(set.Name)
		delegation := set.Type == dnszone.NS || uint16(set.Type) == dns.TypeDS
		switch {
		case set.Datacenter != "" && !s.isDatacenter(set.Datacenter):
			warn(set, "no such datacenter is known; check the spelling")
		case inDomain && !dnszone.Within(z.Name, s.domain()) && !delegation && m.Outcome != dnszone.Delegated:
			warn(set, "the record is not answered, because its name is within the agent's domain")
		case len(closest.Name) > len(z.Name) && !delegation: // a previewed zone is not in the list yet
			warn(set, "the record is not answered, because its name belongs to DNS zone %s", dnszone.Display(closest.Name))
		case m.Outcome == dnszone.Renamed, m.Outcome == dnszone.Delegated && !address && (m.Name != set.Name || !delegation):
			warn(set, "the record is not answered, because %s has an NS or DNAME record", dnszone.Display(m.Name))
		case set.Type == dnszone.ALIAS && !s.targetExists(s.parse(set.Target())):
			warn(set, "%s does not exist yet; check the spelling", dnszone.Display(set.Target()))
		default:
			warnOfFlaw(set)
		}
	}
	for _, set := range z.NamingCNAMEs(p) {
		warnOfFlaw(set)
	}
	if z.Settings.Type() == dnszone.Forwarded {
		s.warnOfForward(&list, v, z)
	}
	if p.Base == 0 {
		warnHidden(&list, v, all, z.Name)
	}
	return list
}

// warnHidden warns if the new zone with the given name shadows records of a parent zone.
func warnHidden(to *warning.List, v *authz.Filter, all []*dnszone.Zone, name string) {
	for _, above := range all {
		if above.Name == name || !dnszone.Within(name, above.Name) {
			continue
		}
		for set := range above.All() {
			if !dnszone.Within(set.Name, name) || set.Type == dnszone.NS || uint16(set.Type) == dns.TypeDS {
				continue
			}
			if v.QuotesZone(above.Name) {
				to.Addf("the new zone hides the records that DNS zone %s has within it, such as %s: write them again",
					dnszone.Display(above.Name), set.Key())
			} else {
				to.Addf("the new zone hides records of a DNS zone above it, which the token may not read: write them again")
			}
			break
		}
	}
}

// targetExists reports whether the service or node that n refers to exists. Prepared queries and names in remote datacenters are
// assumed to exist.
func (s *Ops) targetExists(n authdns.Name) bool {
	st := s.Store.State()
	switch {
	case n.Datacenter != "" && !catalog.EqualFold(n.Datacenter, s.Config.Datacenter), n.Kind == authdns.Query:
		return true
	case n.Kind == authdns.Node:
		node, ok := st.Node(n.Label)
		return ok && catalog.EqualFold(node.Name, n.Label) // Node also matches IDs, which do not count here
	}
	return st.HasService(n.Label)
}

// addLooseAliases adds the ALIAS records of z that this datacenter serves to a ZoneListReply.LooseAliases.
func (s *Ops) addLooseAliases(to map[string]string, z *dnszone.Zone) {
	const most = 32 // the caller looks up each service, which may fail over
	parser := s.names()
	for set := range z.All() {
		servedHere := set.Datacenter == "" || set.Datacenter == s.Config.Datacenter
		if set.Type != dnszone.ALIAS || !servedHere || len(to) == most {
			continue
		}
		switch target := parser.Parse(set.Target()); {
		case s.targetExists(target):
		case target.Kind == authdns.Node:
			to[dnszone.Display(set.Name)] = ""
		default:
			to[dnszone.Display(set.Name)] = target.Label
		}
	}
}
