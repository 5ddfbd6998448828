package replication

import (
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// diff compares the current items (have) with the desired ones (want). It returns the items to add
// or update and the sorted keys to delete. Keys are compared without case, as the store does.
func diff[T any](have, want []T, key func(T) string, same func(a, b T) bool) (put []T, gone []string) {
	old := make(map[string]T, len(have))
	for _, h := range have {
		old[catalog.Fold(key(h))] = h
	}
	for _, w := range want {
		k := catalog.Fold(key(w))
		h, there := old[k]
		delete(old, k)
		if !there || !same(h, w) {
			put = append(put, w)
		}
	}
	for _, h := range old {
		gone = append(gone, key(h))
	}
	slices.Sort(gone)
	return put, gone
}

// freeNames prevents name collisions when the writes in put move a name from one object to
// another. It prepends a write that gives the current holder a unique temporary name, so no
// object is ever missing.
func freeNames[T any](have, put []T, id func(T) string, name func(T) *string, copied func(T) T) (all []T) {
	writes, holder := map[string]bool{}, map[string]T{}
	for _, w := range put {
		writes[strings.ToLower(id(w))] = true
	}
	for _, h := range have {
		if writes[strings.ToLower(id(h))] {
			holder[strings.ToLower(*name(h))] = h
		}
	}
	for _, w := range put {
		h, held := holder[strings.ToLower(*name(w))]
		if !held || strings.EqualFold(id(h), id(w)) {
			continue
		}
		c := copied(h)
		*name(c) = "renamed-" + id(h)
		all = append(all, c)
	}
	return append(all, put...)
}
