// Package lru keeps recently used values within a budget of bytes.
package lru

import (
	"container/list"
	"iter"
)

// Cost is the memory that a value keeps in use, in bytes.
type Cost struct {
	Own int
	// Group identifies a part that several values share, and Shared is its size. The part is charged once.
	Group  string
	Shared int
}

// Cache drops the least recently used values when it exceeds its budget. It is not safe for concurrent use.
type Cache[V any] struct {
	budget, size int
	entries      map[string]*list.Element // element values are *entry[V]
	order        list.List                // most recently used first
	groups       map[string]*group[V]
}

type entry[V any] struct {
	key   string
	value V
	own   int
	group *group[V]
}

type group[V any] struct {
	key           string
	first         V
	size, members int
}

// New returns an empty Cache.
func New[V any](budget int) *Cache[V] {
	return &Cache[V]{budget: budget, entries: map[string]*list.Element{}, groups: map[string]*group[V]{}}
}

// Get returns the value of key, or the zero value, and marks it as used.
func (c *Cache[V]) Get(key string) (value V) {
	if el := c.entries[key]; el != nil {
		c.order.MoveToFront(el)
		return el.Value.(*entry[V]).value
	}
	return value
}

// Peek is like Get, but does not mark the value as used.
func (c *Cache[V]) Peek(key string) (value V) {
	if el := c.entries[key]; el != nil {
		return el.Value.(*entry[V]).value
	}
	return value
}

// OfGroup returns the value that has founded a group, or the zero value. Further members must take the shared part from it.
func (c *Cache[V]) OfGroup(key string) (first V) {
	if g := c.groups[key]; g != nil {
		return g.first
	}
	return first
}

// Put stores a value and marks it as used. It reports whether it has dropped other values. The new value stays even if it exceeds the
// budget alone.
func (c *Cache[V]) Put(key string, value V, cost Cost) (evicted bool) {
	g := c.groups[cost.Group]
	if g == nil {
		g = &group[V]{key: cost.Group, first: value, size: cost.Shared}
		c.groups[g.key] = g
		c.size += g.size
	}
	g.members++
	c.Delete(key)
	c.entries[key] = c.order.PushFront(&entry[V]{key, value, cost.Own, g})
	c.size += cost.Own
	for c.size > c.budget && c.order.Len() > 1 {
		c.Delete(c.order.Back().Value.(*entry[V]).key)
		evicted = true
	}
	return evicted
}

// Delete drops the value of key, if there is one.
func (c *Cache[V]) Delete(key string) {
	el := c.entries[key]
	if el == nil {
		return
	}
	e := c.order.Remove(el).(*entry[V])
	delete(c.entries, key)
	c.size -= e.own
	if e.group.members--; e.group.members == 0 {
		delete(c.groups, e.group.key)
		c.size -= e.group.size
	}
}

// All yields the keys and values in any order. The caller may delete them meanwhile.
func (c *Cache[V]) All() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for key, el := range c.entries {
			if !yield(key, el.Value.(*entry[V]).value) {
				return
			}
		}
	}
}

// Size returns the cost of all values.
func (c *Cache[V]) Size() int { return c.size }
