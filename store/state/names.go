package state

import (
	"iter"
	"slices"

	"consul.internal/model/catalog"
)

// updateNames updates the service name table after an instance changes. old is nil for a new
// instance, and row is nil for a deleted one. To save memory, row is made to share equal values
// with other instances of its service.
func (t *Txn) updateNames(old, row *serviceRow) {
	if old != nil {
		t.counts.Add(old.Service, -1)
	}
	if row != nil {
		t.counts.Add(row.Service, 1)
	}
	if old != nil && (row == nil || nameKey(old.Service.Name) != nameKey(row.Service.Name)) {
		t.updateName(old.Service.Name, old, nil)
		old = nil
	}
	if row != nil {
		t.updateName(row.Service.Name, old, row)
	}
}

// updateName adds, replaces or removes an instance of one service name.
func (t *Txn) updateName(name string, old, row *serviceRow) {
	key := nameKey(name)
	was, exists := get[*nameRow](t, tableNames, key)
	if _, noted := t.names[key]; !noted {
		t.names[key] = was
	}
	next := &nameRow{Name: name}
	if exists {
		*next = *was
	} else {
		t.counts.Services++
		t.rules.listed = append(t.rules.listed, name)
	}
	if row == nil {
		next.rows = next.rows.remove(old)
	} else {
		if exists {
			row.share(next.rows[0][0])
		}
		next.rows = next.rows.insert(row)
	}
	if len(next.rows) == 0 {
		t.remove(tableNames, key, was)
		t.counts.Services--
		t.rules.listed = append(t.rules.listed, name)
		return
	}
	if old == nil || row == nil || !slices.Equal(old.Service.Tags, row.Service.Tags) {
		next.updateTags(old, row)
	}
	t.put(tableNames, key, next)
}

// updateTags updates the tags after old was replaced by row in r.rows.
func (r *nameRow) updateTags(old, row *serviceRow) {
	if row != nil {
		var added []string
		for _, tag := range row.Service.Tags {
			if _, found := slices.BinarySearch(r.tags, tag); !found {
				added = append(added, tag)
			}
		}
		if len(added) > 0 {
			all := slices.Concat(r.tags, added)
			slices.Sort(all)
			r.tags = slices.Clip(slices.Compact(all))
		}
	}
	if old == nil {
		return
	}
	if unused := r.unusedTags(old.Service.Tags); len(unused) > 0 {
		r.tags = slices.Clip(slices.DeleteFunc(slices.Clone(r.tags), func(tag string) bool { return unused[tag] }))
	}
}

// unusedTags returns the subset of tags that no instance of the service has.
func (r *nameRow) unusedTags(tags []string) map[string]bool {
	unused := make(map[string]bool, len(tags))
	for _, tag := range tags {
		unused[tag] = true
	}
	for row := range r.all() {
		if len(unused) == 0 {
			break
		}
		for _, tag := range row.Service.Tags {
			delete(unused, tag)
		}
	}
	return unused
}

// all yields the instances, ordered by node and service ID. If r is nil, it yields nothing.
func (r *nameRow) all() iter.Seq[*serviceRow] {
	return func(yield func(*serviceRow) bool) {
		if r == nil {
			return
		}
		for _, chunk := range r.rows {
			for _, row := range chunk {
				if !yield(row) {
					return
				}
			}
		}
	}
}

// raiseNames raises the service list's index if the log entry made a net change to that list.
func (t *Txn) raiseNames() {
	for key, old := range t.names {
		now, _ := get[*nameRow](t, tableNames, key)
		if !old.sameListing(now) {
			t.raise(keyNames)
		}
	}
}

// sameListing reports whether two rows look equal in the list of services. Either may be nil.
func (r *nameRow) sameListing(o *nameRow) bool {
	if r == nil || o == nil {
		return r == o
	}
	return r.Name == o.Name && slices.Equal(r.tags, o.tags)
}

// rowList is an immutable list of instances, sorted by node and service ID and split into non-empty
// chunks. An update copies only one chunk, so it is cheap even for a service with thousands of
// instances.
type rowList [][]*serviceRow

// maxChunk is the maximum length of a rowList chunk. An update copies at most this many pointers,
// plus one slice header per chunk.
const maxChunk = 128

// find returns the position of an instance, or where to insert it.
func (l rowList) find(row *serviceRow) (part, at int, found bool) {
	part, _ = slices.BinarySearchFunc(l, row, func(p []*serviceRow, row *serviceRow) int { return p[len(p)-1].compare(row) })
	if part == len(l) {
		part = max(0, len(l)-1)
	}
	if part < len(l) {
		at, found = slices.BinarySearchFunc(l[part], row, (*serviceRow).compare)
	}
	return part, at, found
}

// insert returns a copy of l with row added, replacing any instance with the same node and ID.
func (l rowList) insert(row *serviceRow) rowList {
	if len(l) == 0 {
		return rowList{{row}}
	}
	part, at, found := l.find(row)
	end := at
	if found {
		end++
	}
	p := make([]*serviceRow, 0, len(l[part])+1-(end-at))
	p = append(append(append(p, l[part][:at]...), row), l[part][end:]...)
	if len(p) <= maxChunk {
		return l.replaceChunk(part, p)
	}
	return l.replaceChunk(part, slices.Clone(p[:len(p)/2]), slices.Clone(p[len(p)/2:]))
}

// remove returns a list without row.
func (l rowList) remove(row *serviceRow) rowList {
	part, at, found := l.find(row)
	switch {
	case !found:
		return l
	case len(l[part]) == 1:
		return l.replaceChunk(part)
	}
	p := make([]*serviceRow, 0, len(l[part])-1)
	return l.replaceChunk(part, append(append(p, l[part][:at]...), l[part][at+1:]...))
}

func (l rowList) replaceChunk(part int, by ...[]*serviceRow) rowList {
	out := make(rowList, 0, len(l)-1+len(by))
	return append(append(append(out, l[:part]...), by...), l[part+1:]...)
}

func (r *serviceRow) compare(o *serviceRow) int {
	if c := catalog.CompareFold(r.Node, o.Node); c != 0 {
		return c
	}
	return catalog.CompareFold(r.Service.ID, o.Service.ID)
}
