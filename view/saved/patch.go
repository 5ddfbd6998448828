package saved

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// The first record of a name holds all its members. Later records are patches with the members that have changed, until the file is
// rewritten. A patch carries the checksum of the record that it continues. After a damaged record no later patch applies, so the name
// keeps a state that was true at the position which it states.
//
// An instance whose output alone has changed is in no patch. For example, a service has the instances a and b. The output of a changes:
// nothing is written. Then b fails: the patch has b and the new position, and the file still has the first output of a.

// member identifies an instance, a node, the rules or the document within a name.
type member struct {
	_        struct{} `cbor:",toarray"`
	Op       changefeed.Op
	Node, ID string
}

func memberOf(c changefeed.Change) member {
	m := member{Op: c.Op}
	switch c.Op {
	case changefeed.InstanceSet:
		m.Node, m.ID = catalog.Fold(c.Instance.Node.Name), catalog.Fold(c.Instance.Service.ID)
	case changefeed.NodeSet:
		m.Node = catalog.Fold(c.Node.Name)
	}
	return m
}

func (m member) compare(o member) int {
	return cmp.Or(cmp.Compare(m.Op, o.Op), cmp.Compare(m.Node, o.Node), cmp.Compare(m.ID, o.ID))
}

// members is the content of a name.
type members map[member]changefeed.Change

func (all members) set(changes []changefeed.Change) {
	for _, c := range changes {
		all[memberOf(c)] = c
	}
}

func (all members) sorted() []changefeed.Change {
	out := make([]changefeed.Change, 0, len(all))
	for _, m := range slices.SortedFunc(maps.Keys(all), member.compare) {
		out = append(out, all[m])
	}
	return out
}

// difference returns the members that are new or changed in now, and those that only old has.
func difference(old, now []changefeed.Change) (set []changefeed.Change, removed []member) {
	for len(old) > 0 && len(now) > 0 && old[0] == now[0] {
		old, now = old[1:], now[1:]
	}
	for len(old) > 0 && len(now) > 0 && old[len(old)-1] == now[len(now)-1] {
		old, now = old[:len(old)-1], now[:len(now)-1]
	}
	before := make(members, len(old))
	before.set(old)
	for _, c := range now {
		m := memberOf(c)
		if was, known := before[m]; !known || !sameMember(was, c) {
			set = append(set, c)
		}
		delete(before, m)
	}
	return set, slices.SortedFunc(maps.Keys(before), member.compare)
}

func sameMember(a, b changefeed.Change) bool {
	if a.Op == changefeed.InstanceSet {
		return view.SameButOutput(a.Instance, b.Instance)
	}
	return reflect.DeepEqual(a, b)
}

// smallName is the estimated size up to which a name is always written whole. That costs little, and release 0.8.0 can read it.
const smallName = 12 << 10

// body returns the record that brings the file from old to e, or nil if the file needs none. old is nil if the file lacks the name.
// whole reports that the record replaces the earlier ones.
func (e *entry) body(k key, old *filed) (b *body, whole bool) {
	r := e.Record
	continues := old != nil && old.owner == e.owner
	var removed []member
	var base *uint32
	switch {
	case r.Zone != nil && continues: // the patch of a DNS zone names its base itself
		r.Changes = view.PatchChanges(r.Zone.PatchFrom(old.Zone))
	case r.Zone != nil:
		r.Changes, whole = view.PatchChanges(r.Zone.PatchFrom(nil)), true
	case continues:
		set, gone := difference(old.Changes, r.Changes)
		sameLife := old.Position.Cluster == r.Position.Cluster && old.Position.Epoch == r.Position.Epoch
		if len(set)+len(gone) == 0 && r.Version != 0 && r.Version == old.Version && sameLife {
			return nil, false
		}
		if whole = len(set) == len(r.Changes) || cpu.SizeOf(r.Changes) <= smallName; !whole {
			r.Changes, removed, base = set, gone, &old.sum
		}
	default:
		whole = true
	}
	b = bodyOf(k, &r)
	b.Owner, b.Base, b.Removed = e.owner, base, removed
	return b, whole
}
