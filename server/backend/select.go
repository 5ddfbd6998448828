package backend

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

func HasMeta(have, want map[string]string) bool {
	for k, v := range want {
		if got, ok := have[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// Keep returns the items that satisfy pass. It allocates a new slice, because the input is shared.
func Keep[T any](items []T, pass func(T) bool) []T {
	var kept []T
	for _, v := range items {
		if pass(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

// SortByDistance returns items sorted by the round-trip time from the node opts.Near. Items
// without coordinates come last, and the sort is stable. The given slice is not changed,
// because it may be shared.
func SortByDistance[T any](s *Backend, opts *rpc.ReadOptions, items []T, node func(T) string) []T {
	if opts.Near == "" || len(items) < 2 {
		return items
	}
	distance := s.Store.State().Distances(opts.Near)
	if distance == nil {
		return items
	}
	type rankedItem struct {
		item     T
		distance float64
	}
	list := make([]rankedItem, len(items))
	for i, item := range items {
		list[i] = rankedItem{item, distance(node(item))}
	}
	slices.SortStableFunc(list, func(a, b rankedItem) int { return cmp.Compare(a.distance, b.distance) })
	sorted := make([]T, len(list))
	for i, p := range list {
		sorted[i] = p.item
	}
	return sorted
}

func NodeOfInstance(i *catalog.Instance) string { return i.Node.Name }
