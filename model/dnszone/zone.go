package dnszone

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

// Head is a zone without its records.
type Head struct {
	Name     string
	Settings Settings
	Serial   uint32 // overrides the serial in the stored SOA record
	// CreateIndex and ModifyIndex are chosen by the primary datacenter, and are the same in every datacenter.
	CreateIndex, ModifyIndex uint64
	// Changed is the Unix time of the last change, or 0 if unknown. It is not part of the fingerprint.
	Changed int64 `cbor:",omitempty" json:"-" level:"8"`
	// Copy is the transfer status of a secondary zone. It is not part of the fingerprint.
	Copy CopyStatus `cbor:",omitzero" json:"-" level:"8"`
}

func (h *Head) sum() uint64 {
	return sumOf(fmt.Appendf(h.Settings.appendTo(nil), " %q %d %d %d", h.Name, h.Serial, h.CreateIndex, h.ModifyIndex))
}

// Zone is one version of a DNS zone. It is immutable. A nil Zone has no records, and can be patched.
type Zone struct {
	Head
	names   *trie
	setSum  uint64
	sum     uint64
	records int
	owners  int // see Names
	bytes   int
	earlier *Zone // the former version, or nil
	history int   // the number of changes retained in the chain of earlier versions
}

// Sum returns a fingerprint of the head and the records, which is never 0. It returns 0 for a nil zone.
func (z *Zone) Sum() uint64 {
	if z == nil {
		return 0
	}
	return z.sum
}

// Records returns the number of records, excluding the SOA and NS records of the apex.
func (z *Zone) Records() int { return z.records }

// Names returns the number of names for which HasName is true.
func (z *Zone) Names() int { return z.owners }

// HasName reports whether a name has records, other than the SOA and NS records of the apex.
func (z *Zone) HasName(name string) bool {
	return slices.ContainsFunc(z.At(name), z.counts)
}

// CountsIn reports whether s counts among the records of the given zone. The zone's own SOA and NS records do not.
func (s *Set) CountsIn(zone string) bool { return s.Name != zone || (s.Type != SOA && s.Type != NS) }

func (z *Zone) counts(s *Set) bool { return s.CountsIn(z.Name) }

// Size returns the sum of Set.Size.
func (z *Zone) Size() int { return z.bytes }

func (z *Zone) root() *trie {
	if z == nil {
		return nil
	}
	return z.names
}

// At returns all sets of a name, including per-datacenter sets. The caller must not modify the list.
func (z *Zone) At(name string) []*Set {
	if n := z.root().get(name); n != nil {
		return n.sets
	}
	return nil
}

// Get returns a set, or nil.
func (z *Zone) Get(k Key) *Set { return find(z.At(k.Name), k) }

func find(sets []*Set, k Key) *Set {
	for _, s := range sets {
		if s.Type == k.Type && s.Datacenter == k.Datacenter {
			return s
		}
	}
	return nil
}

// All iterates over the sets in hash order, which depends only on their keys.
func (z *Zone) All() iter.Seq[*Set] {
	return func(yield func(*Set) bool) {
		for _, n := range z.root().appendTo(nil) {
			for _, s := range n.sets {
				if !yield(s) {
					return
				}
			}
		}
	}
}

// Sorted returns the sets in zone file order: the SOA record first, and each name before the names below it.
func (z *Zone) Sorted() []*Set {
	nodes := z.root().appendTo(nil)
	keys := make(map[*node]string, len(nodes))
	for _, n := range nodes {
		labels := dns.SplitDomainName(n.name)
		slices.Reverse(labels)
		keys[n] = strings.Join(labels, "\x00")
	}
	slices.SortFunc(nodes, func(a, b *node) int { return strings.Compare(keys[a], keys[b]) })
	var out []*Set
	for _, n := range nodes {
		out = append(out, n.sets...)
	}
	if i := slices.IndexFunc(out, func(s *Set) bool { return s.Type == SOA }); i > 0 {
		soa := out[i]
		out = slices.Insert(slices.Delete(out, i, i+1), 0, soa)
	}
	return out
}

// RRs is like Set.RRs, but gives the SOA record the zone's serial.
func (z *Zone) RRs(s *Set, owner string) []dns.RR {
	out := s.RRs(owner)
	if soa, ok := out[0].(*dns.SOA); ok {
		soa.Serial = z.Serial
	}
	return out
}

// SOA returns the SOA record. It returns nil only if the zone is damaged.
func (z *Zone) SOA() *dns.SOA {
	set := z.Get(Key{Name: z.Name, Type: SOA})
	if set == nil {
		return nil
	}
	soa, _ := z.RRs(set, z.Name)[0].(*dns.SOA)
	return soa
}

// Texts is like Set.Texts, but gives the SOA record the zone's serial.
func (z *Zone) Texts(s *Set) []string {
	if s.Type != SOA {
		return s.Texts()
	}
	soa := z.RRs(s, s.Name)[0]
	return []string{strings.TrimPrefix(soa.String(), soa.Header().String())}
}

// Versions iterates over this version and the former ones that are still in memory, the latest first.
func (z *Zone) Versions() iter.Seq[*Zone] {
	return func(yield func(*Zone) bool) {
		for v := z; v != nil && yield(v); v = v.earlier {
		}
	}
}

// Version returns the version in Versions whose fingerprint is sum, or nil.
func (z *Zone) Version(sum uint64) *Zone {
	for v := range z.Versions() {
		if v.sum == sum {
			return v
		}
	}
	return nil
}

// Changes calls visit for each set that differs between old and z. old may be nil. was is nil for an added set, and now is nil for
// a deleted set. If z was derived from old by patches, the cost is proportional to the number of changes.
func (z *Zone) Changes(old *Zone, visit func(was, now *Set)) {
	sets := func(n *node) []*Set {
		if n == nil {
			return nil
		}
		return n.sets
	}
	differences(old.root(), z.root(), func(a, b *node) {
		pairs(sets(a), sets(b), func(was, now *Set) {
			if was != now && (!was.Same(now) || was.ModifyIndex != now.ModifyIndex) {
				visit(was, now)
			}
		})
	})
}

func (s *Set) compare(o *Set) int { return s.Key().compare(o.Key()) }

// ErrOtherBase means that a patch was made for another version of its zone.
var ErrOtherBase = fault.Newf(fault.Conflict, "the DNS zone has changed meanwhile; try again")

// Apply returns the zone after a patch. It fails unless the result has the patch's fingerprint.
func (z *Zone) Apply(p *Patch) (*Zone, error) {
	if p.Base != 0 && p.Base != z.Sum() {
		return nil, ErrOtherBase
	}
	if !p.Valid() {
		return nil, fault.Newf(fault.Invalid, "a change of the DNS zone %.100q is malformed", p.Head.Name)
	}
	base := z
	if p.Base == 0 {
		base = nil
	}
	next := base.with(p.Head, p.Sets)
	if next.sum != p.Sum {
		return nil, fault.Newf(fault.Invalid, "a change of the DNS zone %.100q is incomplete: the fingerprints differ", p.Head.Name)
	}
	if base != nil {
		next.remember(base, len(p.Sets))
	}
	return next, nil
}

// remember links z to its former version, so that reconnecting subscribers and secondaries can catch up incrementally. The history
// is limited to one change per eight records in the zone, but at least 64 changes. A longer history is trimmed to half that limit.
func (z *Zone) remember(former *Zone, changes int) {
	const least = 64
	z.earlier, z.history = former, former.history+changes+1
	limit := max(least, z.records/8)
	if z.history <= limit {
		return
	}
	floor := z.history - limit/2
	z.history -= floor
	for v := z; v.earlier != nil; v = v.earlier {
		if v.earlier.history < floor {
			v.earlier = nil
			break
		}
		v.earlier = new(*v.earlier) // copy, because older versions still use the untrimmed chain
		v.earlier.history -= floor
	}
}

// with returns a new version of z that has the given head, and the changed sets applied.
func (z *Zone) with(head Head, sets []*Set) *Zone {
	next := &Zone{Head: head}
	if z != nil {
		next.setSum, next.records, next.owners, next.bytes = z.setSum, z.records, z.owners, z.bytes
	}
	changed := make(map[string]*node, len(sets))
	edit := func(name string) *node {
		n := changed[name]
		if n == nil {
			n = &node{hash: hashOf(name), name: name}
			if old := z.root().get(name); old != nil {
				n.name, n.sets, n.below = old.name, slices.Clone(old.sets), slices.Clone(old.below)
			}
			if slices.ContainsFunc(n.sets, next.counts) {
				next.owners-- // it is counted again after the change
			}
			changed[name] = n
		}
		return n
	}
	for _, s := range sets {
		n, growth := edit(s.Name), 0
		at, found := slices.BinarySearchFunc(n.sets, s, (*Set).compare)
		if found {
			next.count(n.sets[at], -1)
			n.sets, growth = slices.Delete(n.sets, at, at+1), -1
		}
		if len(s.Data) > 0 {
			next.count(s, 1)
			n.sets, growth = slices.Insert(n.sets, at, s), growth+1
		}
		for above := range Upwards(s.Name) {
			if growth != 0 && len(above) < len(s.Name) && len(above) > len(head.Name) {
				edit(above).countBelow(s.Datacenter, growth)
			}
		}
	}
	for _, n := range changed {
		n.sumBelow()
		if slices.ContainsFunc(n.sets, next.counts) {
			next.owners++
		}
	}
	next.names = z.root().with(slices.SortedFunc(maps.Values(changed), (*node).compare), 0)
	next.sum = (next.setSum + head.sum()) | 1
	return next
}

// count adds a set to the zone's totals if sign is 1, and subtracts it if sign is -1.
func (z *Zone) count(s *Set, sign int) {
	z.setSum += uint64(sign) * s.sum()
	z.bytes += sign * s.Size()
	if z.counts(s) {
		z.records += sign * len(s.Data)
	}
}

// countBelow adds growth to the number of a datacenter's sets below n. Call sumBelow after the last countBelow.
func (n *node) countBelow(datacenter string, growth int) {
	if last := len(n.below) - 1; last >= 0 && n.below[last].datacenter == datacenter {
		n.below[last].sets += growth
	} else {
		n.below = append(n.below, tally{datacenter, growth})
	}
}

// sumBelow merges the counts that countBelow has appended into one tally per datacenter, and drops zero counts.
func (n *node) sumBelow() {
	counted := n.below
	slices.SortFunc(counted, func(a, b tally) int { return strings.Compare(a.datacenter, b.datacenter) })
	n.below = nil
	for _, t := range counted {
		n.countBelow(t.datacenter, t.sets)
	}
	n.below = slices.DeleteFunc(n.below, func(t tally) bool { return t.sets == 0 })
}
