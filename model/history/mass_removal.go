package history

import (
	"cmp"
	"slices"
	"time"
)

// MassRemoval describes a mass removal that has not been repaired.
type MassRemoval struct {
	Zone             string // canonical; "" for services
	First, Last      time.Time
	Entry            uint64 // the raft index of the first removal
	Removed, Missing int
	Names            []string  // some of the missing names
	Authors          []Remover // of the missing names, the busiest first
}

// Remover is one author's part of a MassRemoval.
type Remover struct {
	Author Author
	Names  int
	Since  time.Time
}

// massExamples limits the names and the authors in a MassRemoval.
const massExamples = 4

// Mass returns the mass removals, oldest first. Only services that satisfy readable serve as examples.
func (m *Removals) Mass(readable func(service string) bool) (all []MassRemoval) {
	for p, missing := range m.reported() {
		slices.SortFunc(missing, func(a, b Removal) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Name, b.Name)) })
		out, places := *p, map[Author]int{}
		for _, r := range missing {
			if len(out.Names) < massExamples && (out.Zone != "" || readable(r.Name)) {
				out.Names = append(out.Names, r.Name)
			}
			if _, known := places[r.Author]; !known {
				places[r.Author] = len(out.Authors)
				out.Authors = append(out.Authors, Remover{Author: r.Author, Since: r.At})
			}
			out.Authors[places[r.Author]].Names++
		}
		slices.SortStableFunc(out.Authors, func(a, b Remover) int { return b.Names - a.Names })
		out.Authors = out.Authors[:min(len(out.Authors), massExamples)]
		all = append(all, out)
	}
	slices.SortFunc(all, func(a, b MassRemoval) int { return cmp.Or(cmp.Compare(a.Entry, b.Entry), cmp.Compare(a.Zone, b.Zone)) })
	return all
}

// reported copies the reports with their missing names, so that Removals.Mass does not block writes while it sorts and checks
// permissions.
func (m *Removals) reported() map[*MassRemoval][]Removal {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[*MassRemoval][]Removal{}
	for _, q := range []*removalQueue{&m.services, &m.records} {
		q.expire(m.now())
		for _, s := range q.scopes {
			for _, p := range s.reports {
				out := &MassRemoval{Zone: s.zone, First: p.first, Last: p.last, Entry: p.entry, Removed: p.removed, Missing: p.removed - p.returns}
				for _, r := range s.missing {
					if r.report == p {
						all[out] = append(all[out], r.Removal)
					}
				}
			}
		}
	}
	return all
}

// Missing returns how many services and DNS names are still missing after the mass removals.
func (m *Removals) Missing() (services, records int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	count := func(q *removalQueue) (n int) {
		q.expire(m.now())
		for _, s := range q.scopes {
			for _, p := range s.reports {
				n += p.removed - p.returns
			}
		}
		return n
	}
	return count(&m.services), count(&m.records)
}
