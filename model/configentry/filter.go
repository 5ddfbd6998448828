package configentry

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
)

// FilterLayout returns what ?filter sees of the entries of a kind: the common fields and those of the kind, as in the API's JSON.
// For the kind "", it sees only the common fields.
//
// A missing key counts as in Consul. Other lists keep the meaning that earlier releases gave it.
func FilterLayout(kind string) filter.Layout[*Entry] {
	l := filter.Layout[*Entry]{Types: []reflect.Type{reflect.TypeFor[header]()}, MissingMatches: true}
	k, known := kinds()[kind]
	if known {
		l.Types = append(l.Types, reflect.TypeOf(k.make(new(Body))))
	}
	l.Part = func(e *Entry, i int) any {
		if i == 0 {
			return header{e.Kind, e.Name, e.Meta, e.Hash, e.CreateIndex, e.ModifyIndex}
		}
		return k.get(&e.Body)
	}
	return l
}

// subsets returns the subsets of e, which may be nil or of another kind.
func (e *Entry) subsets() map[string]Subset {
	if e == nil || e.Body.ServiceResolver == nil {
		return nil
	}
	return e.Body.ServiceResolver.Subsets
}

// subsetsSince returns the sorted names of the subsets whose filter the entry old does not have. Either entry may be nil.
func (e *Entry) subsetsSince(old *Entry) []string {
	stored := map[string]bool{}
	for _, s := range old.subsets() {
		stored[s.Filter] = true
	}
	subsets := e.subsets()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(subsets)), func(name string) bool { return stored[subsets[name].Filter] })
}

// CheckNewFilters returns an error if e has a filter that can never be evaluated, unless the stored entry old has it too.
func (e *Entry) CheckNewFilters(old *Entry) error {
	for _, name := range e.subsetsSince(old) {
		if err := checkFilter(e.subsets()[name].Filter); err != nil {
			return fmt.Errorf("Filter for subset %q is not a valid expression: %w", name, err)
		}
	}
	return nil
}

func checkFilter(expr string) error {
	f, err := filter.New[*catalog.Instance](expr)
	if err != nil {
		return err
	}
	return f.Check()
}
