package zoneops

import (
	"iter"
	"slices"

	"consul.internal/internal/warning"
	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
	"consul.internal/server/authz"
)

// transferWarnings warns about records and settings that will not reach a zone's secondary name servers after a write. old may be
// nil.
func (s *Ops) transferWarnings(list *warning.List, v *authz.Filter, p *dnszone.Patch, old, z *dnszone.Zone) {
	switch {
	case !s.hasSecondaries(z):
	case s.hasSecondaries(old): // no ACL check needed: a token that may write records may also read them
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

// transferKeyWarnings warns about what zone transfers with the new key k will not include.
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

// warnOfWholeZone checks the whole zone for records that secondary name servers will not receive or accept. It is used when
// transfers become possible.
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

// hasSecondaries reports whether any address or TSIG key is allowed to transfer z. z may be nil.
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

// warnOfWithheld warns if zone transfers omit some of the record sets.
func (s *Ops) warnOfWithheld(list *warning.List, sets iter.Seq[*dnszone.Set]) {
	const why = "transfers leave out ALIAS records, records of one datacenter and a wildcard for the agent's whole domain"
	switch n, first := dnszone.Withheld(sets, s.domain()); {
	case n == 1:
		list.Addf("%s: secondaries do not get this record; %s", first.Key(), why)
	case n > 1:
		list.Addf("%s: secondaries do not get this record and %d more; %s", first.Key(), n-1, why)
	}
}

// warnOfExcesses warns about names that a write has newly pushed over one of BIND's limits.
func (s *Ops) warnOfExcesses(list *warning.List, before []*dnszone.Set, after iter.Seq[*dnszone.Set]) {
	known := map[dnszone.Key]bool{}
	for _, e := range dnszone.Excesses(slices.Values(before), s.domain()) {
		known[e.Key] = true
	}
	for _, e := range dnszone.Excesses(after, s.domain()) {
		if !known[e.Key] {
			list.Addf("%s: %s", e, condition.RecordSetLarge.Next())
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
