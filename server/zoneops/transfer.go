package zoneops

import (
	"iter"
	"slices"

	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/server/authz"
)

// transferWarnings names what the secondaries of a zone miss after a write. The old zone may be nil.
func (s *Ops) transferWarnings(list *warning.List, v *authz.Filter, p *dnszone.Patch, old, z *dnszone.Zone) {
	switch {
	case !s.hasSecondaries(z):
	case s.hasSecondaries(old): // a token that changes records may read them
		s.warnOfWithheld(list, slices.Values(p.Sets))
		s.warnOfExcesses(list, setsAtNames(old, p), slices.Values(setsAtNames(z, p)))
	default:
		s.warnOfWholeZone(list, v, z)
	}
	if old != nil && old.Settings.Same(z.Settings) {
		return
	}
	t, name := z.Settings.Transfer, dnszone.Display(z.Name)
	if z.Name == s.domain() {
		if len(t.Allow)+len(t.Notify) > 0 || t.NotifyKey != "" {
			list.Addf("DNS zone %s: the settings for transfers have no effect on the agent's domain; use dns_config.transfer", name)
		}
		return
	}
	if key := s.Store.State().TSIGKey(t.NotifyKey); t.NotifyKey != "" && !key.BelongsTo(z.Name) {
		list.Addf(`DNS zone %s has no TSIG key %s, so no NOTIFY is sent: create it with "consul dns key create"`,
			name, dnszone.Display(t.NotifyKey))
	}
	switch {
	case len(t.Notify) > 0 && !s.hasSecondaries(z):
		list.Addf("DNS zone %s has secondaries to notify, but none may transfer it yet: allow their addresses, or create a key", name)
	case z.Settings.FallThrough && s.hasSecondaries(z):
		list.Addf("DNS zone %s falls through only at agents: its secondaries answer NXDOMAIN for the names that it lacks", name)
	}
}

// transferKeyWarnings names what the holder of a new key of a zone misses in transfers.
func (s *Ops) transferKeyWarnings(list *warning.List, v *authz.Filter, k *dnszone.TSIGKey, z *dnszone.Zone) {
	switch {
	case !k.Transfer:
	case z.Name == s.domain():
		list.Addf("TSIG key %s cannot transfer the agent's domain: use a key in dns_config.transfer, or a DNS zone below the domain",
			dnszone.Display(k.Name))
	default:
		s.warnOfWholeZone(list, v, z)
	}
}

// warnOfWholeZone names what the first secondary of a zone misses.
func (s *Ops) warnOfWholeZone(list *warning.List, v *authz.Filter, z *dnszone.Zone) {
	to := list
	if !v.QuotesZone(z.Name) {
		to = new(warning.List)
	}
	s.warnOfWithheld(to, z.All())
	s.warnOfExcesses(to, nil, z.All())
	if to != list && len(*to) > 0 {
		list.Addf("DNS zone %s has records that secondaries do not get or do not take; with dns_zone:read, this warning names them",
			dnszone.Display(z.Name))
	}
}

// hasSecondaries reports whether anybody may transfer a zone, which may be nil.
func (s *Ops) hasSecondaries(z *dnszone.Zone) bool {
	if z == nil {
		return false
	}
	if z.Name == s.domain() {
		return s.deps.TransfersDomain()
	}
	_, keys := s.Store.State().TSIGKeys(nil)
	return len(z.Settings.Transfer.Allow) > 0 ||
		slices.ContainsFunc(keys, func(k *dnszone.TSIGKey) bool { return k.Transfer && k.BelongsTo(z.Name) })
}

// warnOfWithheld warns if some of the sets stay out of transfers.
func (s *Ops) warnOfWithheld(list *warning.List, sets iter.Seq[*dnszone.Set]) {
	const why = "transfers leave out ALIAS records, records of one datacenter and a wildcard for the agent's whole domain"
	switch n, first := dnszone.Withheld(sets, s.domain()); {
	case n == 1:
		list.Addf("%s: secondaries do not get this record; %s", first.Key(), why)
	case n > 1:
		list.Addf("%s: secondaries do not get this record and %d more; %s", first.Key(), n-1, why)
	}
}

// warnOfExcesses warns of the names that are above a limit of BIND after a write, and were not before it.
func (s *Ops) warnOfExcesses(list *warning.List, before []*dnszone.Set, after iter.Seq[*dnszone.Set]) {
	known := map[dnszone.Key]bool{}
	for _, e := range dnszone.Excesses(slices.Values(before), s.domain()) {
		known[e.Key] = true
	}
	for _, e := range dnszone.Excesses(after, s.domain()) {
		if !known[e.Key] {
			list.Addf("%s: %s", e, dnszone.ExcessRemedy)
		}
	}
}

// setsAtNames returns all sets of a zone at the names that a patch changes.
func setsAtNames(z *dnszone.Zone, p *dnszone.Patch) (sets []*dnszone.Set) {
	seen := map[string]bool{}
	for _, s := range p.Sets {
		if !seen[s.Name] {
			seen[s.Name] = true
			sets = append(sets, z.At(s.Name)...)
		}
	}
	return sets
}
