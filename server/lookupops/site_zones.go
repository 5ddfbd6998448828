package lookupops

import (
	"cmp"
	"slices"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/dnszone"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"github.com/miekg/dns"
)

// addZone adds the links of a zone. known says that the caller has those of its records.
func (s *site) addZone(z *dnszone.Zone, known bool) {
	apex, readable := dnszone.Display(z.Name), s.v.QuotesZone(z.Name)
	s.out.Hidden = s.out.Hidden || !readable
	_, keys := s.state.TSIGKeys(nil)
	s.addOtherServers(z.Name, z.Settings, slices.ContainsFunc(keys, func(k *dnszone.TSIGKey) bool { return k.Transfer && k.BelongsTo(z.Name) }))
	for _, text := range slices.Concat(z.Settings.Forward.Servers, z.Settings.Forward.Datacenters[s.datacenter]) {
		server, _ := dnszone.ParseServer(text) // the write has validated it
		for _, to := range s.follow(server.Name) {
			s.add(lookups.Link{To: to, Note: "the forwarded zone " + apex}, readable)
		}
	}
	for set := range z.All() {
		for _, l := range s.linksOf(z, set) {
			if !known {
				s.add(l, readable)
			}
		}
	}
}

// addOtherServers adds the doubts about a zone that other name servers answer too.
func (s *site) addOtherServers(apex string, settings dnszone.Settings, hasTransferKey bool) {
	doubt := func(cause inquiry.Cause) {
		s.add(lookups.Link{To: lookups.Name{Kind: lookups.Subtree, Label: apex}, Doubt: cause, Note: dnszone.Display(apex)}, s.v.QuotesZone(apex))
	}
	if hasTransferKey || len(settings.Transfer.Allow) > 0 {
		doubt(lookups.Transferred)
	}
	if settings.Type() == dnszone.Secondary {
		doubt(lookups.Elsewhere)
	}
}

func (s *site) linksOf(z *dnszone.Zone, set *dnszone.Set) (links []lookups.Link) {
	var from lookups.Name
	var targets []lookups.Name
	for _, text := range targetsIn(set) {
		targets = append(targets, s.follow(text)...)
	}
	switch set.Type {
	case dnszone.DNAME:
		targets = s.below(set.Target())
		fallthrough
	case dnszone.CNAME, dnszone.ALIAS:
		from = lookups.NameOf(lookups.Record, set.Datacenter, set.Name)
	case dnszone.NS:
		if set.Name != z.Name {
			links = append(links, lookups.Link{
				To: lookups.Name{Kind: lookups.Subtree, Label: set.Name}, Doubt: lookups.Elsewhere, Note: dnszone.Display(set.Name),
			})
		}
	}
	for _, to := range targets {
		note := dnszone.Display(set.Name) + " " + set.Type.String()
		links = append(links, lookups.Link{From: from, To: to.In(cmp.Or(to.Datacenter, set.Datacenter)), Note: note})
	}
	return links
}

// below returns all that a DNAME record with this target may lead to.
func (s *site) below(target string) []lookups.Name {
	all := append(s.parse("*."+target), lookups.Name{Kind: lookups.Subtree, Label: target})
	if all[0].Kind == lookups.Service { // one service, or with the label * all services
		return all[:1]
	}
	if parsed := s.parser.Parse(target); parsed.Kind != authdns.Outside && !parsed.Arpa {
		return []lookups.Name{{Kind: lookups.Subtree, Datacenter: lookups.Any}, {Kind: lookups.Subtree, Label: s.domain}}
	}
	return all
}

// targetsIn returns the names in the data of a set.
func targetsIn(set *dnszone.Set) (names []string) {
	const priorityLength = 2
	for _, data := range set.Data {
		name := set.Type.Target(data)
		if t := uint16(set.Type); t == dns.TypeSVCB || t == dns.TypeHTTPS {
			name, _, _ = dns.UnpackDomainName(data, priorityLength) // "" on error
		}
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}
