package configentry

import (
	"iter"
	"maps"
	"slices"

	"consul.internal/model/catalog"
)

// IndexedSet is a Set that finds the entries of a chain without going through all entries.
type IndexedSet interface {
	Set
	// Referrers returns the entries whose Entry.Refers has a case-folded service name.
	Referrers(service string) iter.Seq[*Entry]
}

// Refers returns the case-folded names of the other services to which e routes, splits or redirects.
func (e *Entry) Refers() []string {
	var names []string
	for _, r := range valueOf(e.Body.ServiceRouter).Routes {
		names = append(names, valueOf(r.Destination).Service)
	}
	for _, s := range valueOf(e.Body.ServiceSplitter).Splits {
		names = append(names, s.Service)
	}
	names = append(names, valueOf(valueOf(e.Body.ServiceResolver).Redirect).Service)
	for _, leg := range valueOf(e.policy().Split) {
		names = append(names, leg.Service)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || catalog.EqualFold(name, e.Name) })
	for i, name := range names {
		names[i] = catalog.Fold(name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// reaching returns a Set whose lists have at least the entries of the services whose chains can pass through service. The lists
// keep their order, so that a check finds the same first error as in s.
func reaching(s Set, service string) Set {
	indexed, ok := s.(IndexedSet)
	if !ok || service == catalog.AllServices {
		return s
	}
	found := map[string]bool{catalog.Fold(service): true}
	for next := []string{catalog.Fold(service)}; len(next) > 0; next = next[1:] {
		for e := range indexed.Referrers(next[0]) {
			if name := catalog.Fold(e.Name); !found[name] {
				found[name], next = true, append(next, name)
			}
		}
	}
	return narrowedSet{s, slices.Sorted(maps.Keys(found))}
}

// narrowedSet is a Set that lists only the entries of some services.
type narrowedSet struct {
	Set
	services []string
}

func (s narrowedSet) List(kind string) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, service := range s.services {
			if e := s.Get(kind, service); e != nil && !yield(e) {
				return
			}
		}
	}
}
