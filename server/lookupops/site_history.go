package lookupops

import (
	"cmp"
	"encoding/json"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/model/lookups"
)

// A lookup is recorded under the record or query that has answered it. If another one answers that name today, as after a name has
// left or joined a wildcard, the former one leads to it. The history says which ones have changed within the period.

func (s *site) addHistory(since time.Time) {
	before, added := map[string]bool{}, map[string]bool{} // owners
	for _, r := range s.state.Journal().All() {
		if r.Stamp.Time < since.UnixMilli() {
			continue
		}
		had := map[string]bool{}
		for _, set := range r.Before.Sets {
			had[set.Name], before[set.Name] = true, true
		}
		switch r.Kind {
		case history.Record:
			for _, set := range r.After.Sets {
				added[set.Name] = added[set.Name] || !had[set.Name]
			}
		case history.Zone:
			s.addFormerSecondaries(r)
		case history.Query:
			s.addFormerQuery(r)
		}
	}
	for owner := range before {
		for _, to := range s.parse(owner) {
			s.addFormer(lookups.Name{Kind: lookups.Record, Label: owner}, to)
		}
	}
	for owner, isNew := range added {
		if z := s.zoneOf(owner); isNew && z != nil {
			s.addFormerWildcards(z, owner, before)
		}
	}
}

func (s *site) addFormer(from, to lookups.Name) {
	s.add(lookups.Link{From: from, To: to}, s.need(from) == nil)
}

// addFormerWildcards links the wildcards above a new owner to it. before has the owners that may have been deleted since.
func (s *site) addFormerWildcards(z *dnszone.Zone, owner string, before map[string]bool) {
	for above := range dnszone.Upwards(owner) {
		wildcard := "*." + above
		if _, exists := z.Exactly(wildcard, s.datacenter); above != owner && (exists || before[wildcard]) {
			s.addFormer(lookups.Name{Kind: lookups.Record, Label: wildcard}, lookups.Name{Kind: lookups.Record, Label: owner})
		}
	}
}

func (s *site) addFormerSecondaries(r *history.Revision) {
	var settings dnszone.Settings
	if json.Unmarshal(r.Before.JSON, &settings) == nil {
		s.addOtherServers(r.Name+".", settings, false)
	}
}

func (s *site) addFormerQuery(r *history.Revision) {
	former := catalog.Fold(cmp.Or(*cmp.Or(r.FormerName, &r.Name), r.ID))
	s.addSpelling(former)
	_, q := s.state.Queries().Get(nil, r.ID)
	if q == nil || (r.FormerName == nil && r.Verb != history.Created) {
		return
	}
	now := s.own(lookups.Query, lookups.QueryLabel(q))
	s.addFormer(s.own(lookups.Query, former), now) // its ID still works
	for _, label := range s.out.TemplatesFor(now.Label) {
		s.addFormer(s.own(lookups.Query, label), now)
	}
}
