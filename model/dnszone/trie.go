package dnszone

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strings"
)

// node is a name that has records, or has names with records below it. It is immutable.
type node struct {
	hash  uint64
	name  string
	sets  []*Set  // sorted by key
	below []tally // sorted by datacenter; without zeros
}

// tally counts the sets below a name that have the same Set.Datacenter.
type tally struct {
	datacenter string
	sets       int
}

func (n *node) empty() bool { return len(n.sets)+len(n.below) == 0 }

// hasBelow reports whether any set below n has exactly this Set.Datacenter. "" matches only the all-datacenter sets.
func (n *node) hasBelow(datacenter string) bool {
	_, found := slices.BinarySearchFunc(n.below, datacenter, func(t tally, dc string) int { return strings.Compare(t.datacenter, dc) })
	return found
}

func (n *node) compare(o *node) int {
	if n.hash != o.hash {
		return cmp.Compare(n.hash, o.hash)
	}
	return strings.Compare(n.name, o.name)
}

func hashOf(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))          // never fails
	return h.Sum64() * 0x9e3779b97f4a7c15 // FNV alone spreads the last bytes poorly over the high bits
}

// trie is an immutable hash trie of nodes. A change copies only one path, so a diff of two versions can skip shared subtrees by
// pointer. The radix tree of the state tables would take three times the memory, on every agent. A nil trie is empty.
type trie struct {
	children *[fanOut]*trie // nil in a leaf
	nodes    []*node        // of a leaf; sorted
}

const (
	fanOut   = 16
	maxDepth = 16 // this depth uses all 64 bits of the hash
	maxLeaf  = 16
)

func branch(hash uint64, depth int) uint64 { return hash >> (60 - 4*depth) % fanOut }

func (t *trie) get(name string) *node {
	hash := hashOf(name)
	for depth := 0; t != nil && t.children != nil; depth++ {
		t = t.children[branch(hash, depth)]
	}
	if t != nil {
		for _, n := range t.nodes {
			if n.hash == hash && n.name == name {
				return n
			}
		}
	}
	return nil
}

// with returns a trie in which the changed nodes replace the nodes with the same names. changed must be sorted. An empty node is a
// deletion.
func (t *trie) with(changed []*node, depth int) *trie {
	if len(changed) == 0 {
		return t
	}
	var children [fanOut]*trie
	if t != nil && t.children != nil {
		children = *t.children
	} else {
		var merged []*node
		pairs(t.appendTo(nil), changed, func(old, now *node) { merged = append(merged, cmp.Or(now, old)) })
		changed = slices.DeleteFunc(merged, (*node).empty)
		if len(changed) == 0 {
			return nil
		}
		if len(changed) <= maxLeaf || depth == maxDepth {
			return &trie{nodes: slices.Clone(changed)}
		}
	}
	for len(changed) > 0 {
		b, n := branch(changed[0].hash, depth), 1
		for n < len(changed) && branch(changed[n].hash, depth) == b {
			n++
		}
		children[b], changed = children[b].with(changed[:n], depth+1), changed[n:]
	}
	if children == [fanOut]*trie{} {
		return nil
	}
	return &trie{children: new(children)}
}

// appendTo appends all nodes in their order.
func (t *trie) appendTo(out []*node) []*node {
	if t == nil {
		return out
	}
	if t.children != nil {
		for _, c := range t.children {
			out = c.appendTo(out)
		}
	}
	return append(out, t.nodes...)
}

// differences calls visit for each name whose node differs between the two tries. If a trie lacks the name, visit gets nil for that
// side.
func differences(old, now *trie, visit func(old, now *node)) {
	switch {
	case old == now:
	case old != nil && now != nil && old.children != nil && now.children != nil:
		for i := range fanOut {
			differences(old.children[i], now.children[i], visit)
		}
	default:
		pairs(old.appendTo(nil), now.appendTo(nil), func(a, b *node) {
			if a != b {
				visit(a, b)
			}
		})
	}
}

// pairs walks two sorted lists and calls visit once for each pair of equal items. An item that is in only one list is paired with
// nil.
func pairs[T interface{ compare(T) int }](a, b []T, visit func(a, b T)) {
	var none T
	for len(a)+len(b) > 0 {
		order := len(b) - len(a)
		if len(a) > 0 && len(b) > 0 {
			order = a[0].compare(b[0])
		}
		switch {
		case order < 0:
			visit(a[0], none)
			a = a[1:]
		case order > 0:
			visit(none, b[0])
			b = b[1:]
		default:
			visit(a[0], b[0])
			a, b = a[1:], b[1:]
		}
	}
}
