package view

import (
	"iter"
	"slices"
	"sync"
)

// table maps keys to immutable values. Readers take no lock; only one writer at a time
// may store and delete.
type table[K comparable, V any] struct{ m sync.Map }

func (t *table[K, V]) load(k K) *V {
	v, ok := t.m.Load(k)
	if !ok {
		return nil
	}
	return v.(*V) // only *V is ever stored
}

func (t *table[K, V]) store(k K, v *V) { t.m.Store(k, v) }

func (t *table[K, V]) delete(k K) { t.m.Delete(k) }

func (t *table[K, V]) values() iter.Seq[*V] {
	return func(yield func(*V) bool) {
		t.m.Range(func(_, v any) bool { return yield(v.(*V)) })
	}
}

// key identifies and orders list members: instances by node and service ID, nodes by name.
type key struct{ node, id string }

func (k key) compare(o key) int {
	if k.node != o.node {
		if k.node < o.node {
			return -1
		}
		return 1
	}
	switch {
	case k.id < o.id:
		return -1
	case k.id > o.id:
		return 1
	}
	return 0
}

// edits holds a batch's changes to one list. It maps each key to its new member, or to nil for a
// removal.
type edits[T any] map[key]*T

// merge returns a copy of old, which must be sorted by keyOf, with the edits applied. Runs of
// unchanged members are copied in bulk.
func merge[T any](old []*T, e edits[T], keyOf func(*T) key) []*T {
	keys := make([]key, 0, len(e))
	for k := range e {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, key.compare)
	out := make([]*T, 0, len(old)+len(e))
	for _, k := range keys {
		at, found := slices.BinarySearchFunc(old, k, func(t *T, k key) int { return keyOf(t).compare(k) })
		out = append(out, old[:at]...)
		old = old[at:]
		if found {
			old = old[1:]
		}
		if v := e[k]; v != nil {
			out = append(out, v)
		}
	}
	return append(out, old...)
}
