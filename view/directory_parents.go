package view

import (
	"context"
	"iter"
	"strings"
)

// Node names may contain dots, as in host.rack7. DNS must then treat rack7 as an empty
// non-terminal, even though no node has that name (RFC 8020). Such parent names are
// reference-counted and have their own kind in the name index.

// kindParent is the Kind under which the name index stores the parent names of dotted node names. It is not valid in a
// subscription.
const kindParent = KindNode | 0x80

// parents iterates over the parents of a node's name: rack7.dc and dc for
// host.rack7.dc.
func parents(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for {
			_, rest, dotted := strings.Cut(name, ".")
			if !dotted || rest == "" || !yield(rest) {
				return
			}
			name = rest
		}
	}
}

// parentHashes yields the name index hash of each parent of a node name, followed by anyParent
// if the name has at least one parent.
func parentHashes(name string) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		any := false
		for p := range parents(name) {
			any = true
			if !yield(hashOf(kindParent, p)) {
				return
			}
		}
		if any {
			yield(anyParent)
		}
	}
}

var anyParent = hashOf(kindParent, "")

// hashes iterates over the hashes that s contributes to the name index: the hash of s and, for a node, those of its parent names.
func (s Subject) hashes() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if yield(s.hash()) && s.Kind == KindNode {
			parentHashes(s.Name)(yield)
		}
	}
}

// countParents updates the reference counts of a node's parent names when the node is added or
// removed. The caller holds d.mu.
func (d *Directory) countParents(name string, came bool) {
	for p := range parents(name) {
		if came {
			d.parents[p]++
			if d.parents[p] == 1 {
				d.names.parents.add(d.names.hash(p))
			}
			continue
		}
		d.parents[p]--
		if d.parents[p] <= 0 {
			delete(d.parents, p)
			d.names.parents.remove(d.names.hash(p))
		}
	}
}

// Below reports whether any readable node's name ends in "."+name. The name must be case-folded.
func (l *Local) Below(_ context.Context, datacenter, name string) bool {
	lf := l.currentFilter()
	if lf.err != nil || !l.own(datacenter) || !l.dir.names.parents.has(l.dir.names.hash(name)) {
		return false
	}
	if lf.filter.allowsAll() {
		return true
	}
	for n := range l.dir.Nodes() {
		if strings.HasSuffix(strings.ToLower(n.Node.Name), "."+name) && lf.filter.node(n) != nil {
			return true
		}
	}
	return false
}

// Below reports whether any node name ends in "."+name. It reports false if the mirror has neither
// a name index nor a full copy.
func (m *Mirror) Below(_ context.Context, datacenter, name string) bool {
	if m.own(datacenter) != nil {
		return false
	}
	if a := m.index.published.Load(); a != nil {
		return a.hashes.has(hashOf(kindParent, name))
	}
	return m.belowInCopy(name)
}
