package lookupops

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/model/lookups"
	"consul.internal/model/query"
)

// A lookup is recorded under the record or query that has answered it. If another one answers that name today, as after a name has
// left or joined a wildcard, the former one leads to it. The history says which ones have changed within the period.

func (s *site) addHistory(since time.Time) {
	before, added := map[string]bool{}, map[string]bool{} // owners
	var zones []string                                    // new ones
	recent := slices.DeleteFunc(s.state.Journal().All(), func(r *history.Revision) bool { return r.Stamp.Time < since.UnixMilli() })
	templates := &lookups.Site{Templates: append(formerTemplates(recent), s.out.Templates...)}
	for _, r := range recent {
		had := map[string]bool{}
		for _, set := range r.Before.Sets {
			had[set.Name], before[set.Name] = true, true
			if set.Type == dnszone.DNAME || (set.Type == dnszone.NS && s.zones[set.Name] == nil) {
				s.addFormer(lookups.Name{Kind: lookups.Record, Label: set.Name}, lookups.Name{Kind: lookups.Subtree, Label: set.Name})
			}
		}
		switch r.Kind {
		case history.Record:
			for _, set := range r.After.Sets {
				added[set.Name] = added[set.Name] || !had[set.Name]
			}
		case history.Zone:
			if s.addFormerSecondaries(r); r.Verb == history.Created {
				zones = append(zones, r.Name+".")
			}
		case history.Query:
			s.addFormerQuery(r, templates)
		}
	}
	for owner := range before {
		for _, to := range s.parse(owner) {
			s.addFormer(lookups.Name{Kind: lookups.Record, Label: owner}, to)
		}
	}
	for owner, isNew := range added {
		if isNew {
			s.addFormerWildcards(lookups.Name{Kind: lookups.Record, Label: owner}, before)
		}
	}
	for _, apex := range zones {
		s.addFormerWildcards(lookups.Name{Kind: lookups.Subtree, Label: apex}, before)
	}
}

func formerTemplates(revisions []*history.Revision) (labels []string) {
	for _, r := range revisions {
		if q := new(query.Query); r.Kind == history.Query && json.Unmarshal(r.Before.JSON, q) == nil && q.IsTemplate() {
			labels = append(labels, lookups.QueryLabel(q))
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}

func (s *site) addFormer(from, to lookups.Name) {
	s.add(lookups.Link{From: from, To: to}, s.need(from) == nil)
}

// addFormerWildcards links the wildcards above a new owner or zone to it. before has the owners that may have been deleted since.
func (s *site) addFormerWildcards(to lookups.Name, before map[string]bool) {
	for above := range dnszone.Upwards(to.Label) {
		wildcard := "*." + above
		existed := before[wildcard]
		if z := s.zoneOf(above); z != nil && !existed {
			_, existed = z.Exactly(wildcard, s.datacenter)
		}
		if existed && above != to.Label {
			s.addFormer(lookups.Name{Kind: lookups.Record, Label: wildcard}, to)
		}
	}
}

func (s *site) addFormerSecondaries(r *history.Revision) {
	var settings dnszone.Settings
	if json.Unmarshal(r.Before.JSON, &settings) == nil {
		s.addOtherServers(r.Name+".", settings, false)
	}
}

func (s *site) addFormerQuery(r *history.Revision, templates *lookups.Site) {
	former := catalog.Fold(cmp.Or(*cmp.Or(r.FormerName, &r.Name), r.ID))
	s.addSpelling(former)
	_, q := s.state.Queries().Get(nil, r.ID)
	if q == nil || (r.FormerName == nil && r.Verb != history.Created) {
		return
	}
	now := s.own(lookups.Query, lookups.QueryLabel(q))
	s.addFormer(s.own(lookups.Query, former), now) // its ID still works
	for _, label := range templates.TemplatesFor(now.Label) {
		s.addFormer(s.own(lookups.Query, label), now)
	}
}
