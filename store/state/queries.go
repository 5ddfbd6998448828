package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	prepared "consul.internal/model/query"
)

const (
	tableQueries = "queries"
	keyQueries   = "queries" // any prepared query
	byQueryName  = "name"    // excludes templates
	byTemplate   = "template"
	bySession    = "session"
	byLastLabels = "last-labels" // only names with dots
)

func queryTable() table {
	return table{
		record: func() any { return new(prepared.Query) },
		schema: &memdb.TableSchema{Name: tableQueries, Indexes: indexSchemas(
			newIndex(primary, true, func(q *prepared.Query) (string, bool) { return queryKey(q.ID), true }),
			newIndex(byQueryName, true, func(q *prepared.Query) (string, bool) { return nameKey(q.Name), q.Name != "" && !q.IsTemplate() }),
			newIndex(byTemplate, true, func(q *prepared.Query) (string, bool) { return templateKey(q.Name), q.IsTemplate() }),
			newIndex(byLastLabels, false, func(q *prepared.Query) (string, bool) {
				return labelsKey(q.Name), strings.Contains(q.Name, ".")
			}),
			newIndex(bySession, false, func(q *prepared.Query) (string, bool) {
				return joinKey(strings.ToLower(q.Session)), q.Session != ""
			}),
		)},
	}
}

func queryKey(id string) string { return joinKey(strings.ToLower(id)) }

// templateKey returns a template's index key. It has no terminator, which allows longest-prefix
// lookups. The leading colon gives the unnamed template a non-empty key.
func templateKey(name string) string { return ":" + catalog.Fold(name) }

// labelsKey returns the labels of a name in reverse order, so that the names below a name share a prefix.
func labelsKey(name string) string {
	labels := strings.Split(catalog.Fold(name), ".")
	slices.Reverse(labels)
	return strings.Join(labels, ".")
}

// Queries provides read access to the stored prepared queries.
type Queries struct{ s *State }

func (s *State) Queries() Queries { return Queries{s} }

// List returns all queries, sorted by ID.
func (r Queries) List(ws memdb.WatchSet) (uint64, []*prepared.Query) {
	tx := r.s.read(ws)
	return indexAt(tx, ws, keyQueries, nil), slices.Collect(withPrefix[*prepared.Query](tx, tableQueries, primary, ""))
}

func (r Queries) Count() int { return r.s.db.Load().counts.Load().queries }

// Get returns the query with the given ID, or nil.
func (r Queries) Get(ws memdb.WatchSet, id string) (uint64, *prepared.Query) {
	tx := r.s.read(ws)
	q, _ := first[*prepared.Query](tx, tableQueries, primary, queryKey(id))
	return indexAt(tx, ws, keyQueries, nil), q
}

// Find resolves name to the query to execute, or nil. It tries query IDs first, then query names,
// then the template with the longest matching prefix. byID reports whether name matched an ID.
func (r Queries) Find(ws memdb.WatchSet, name string) (index uint64, q *prepared.Query, byID bool) {
	tx := r.s.read(ws)
	index = indexAt(tx, ws, keyQueries, nil)
	if q, ok := first[*prepared.Query](tx, tableQueries, primary, queryKey(name)); ok {
		return index, q, true
	}
	if q, ok := first[*prepared.Query](tx, tableQueries, byQueryName, nameKey(name)); ok {
		return index, q, false
	}
	raw, err := tx.LongestPrefix(tableQueries, byTemplate+"_prefix", templateKey(name))
	must(err)
	q, _ = raw.(*prepared.Query)
	return index, q, false
}

// Below iterates over the queries whose names end in "."+name.
func (r Queries) Below(name string) iter.Seq[*prepared.Query] {
	return withPrefix[*prepared.Query](r.s.read(nil), tableQueries, byLastLabels, labelsKey(name)+".")
}

// QueryWriter changes prepared queries in a transaction.
type QueryWriter struct{ *Txn }

// Put creates a query or, if update is true, replaces the query with the same ID. The query must
// already be validated.
func (t QueryWriter) Put(in *prepared.Query, update bool) error {
	q := in.Clone()
	old, exists := get[*prepared.Query](t, tableQueries, queryKey(q.ID))
	if update && !exists {
		return MissingQuery(q.ID)
	}
	for _, other := range t.sameName(q) {
		if queryKey(other.ID) == queryKey(q.ID) {
			continue
		}
		if q.Name == "" {
			return fault.Newf(fault.Conflict,
				"raft apply failed: a query template with an empty name already exists; update that one, or set a Name")
		}
		return fault.Newf(fault.Conflict, "raft apply failed: name '%s' aliases an existing query name; choose another Name", q.Name)
	}
	if _, ok := get[*prepared.Query](t, tableQueries, queryKey(q.Name)); ok && q.Name != "" {
		return fault.Newf(fault.Conflict, "raft apply failed: name '%s' aliases an existing query ID; choose another Name", q.Name)
	}
	q.CreateIndex, q.ModifyIndex = t.index, t.index
	if exists {
		q.CreateIndex = old.CreateIndex
		t.remove(tableQueries, queryKey(q.ID), old) // the old row's secondary keys may differ
	} else {
		t.counts.queries++
	}
	t.put(tableQueries, queryKey(q.ID), q)
	t.raise(keyQueries)
	t.queriesChanged = true
	return nil
}

// sameName returns the stored queries and templates that have the same name as q.
func (t QueryWriter) sameName(q *prepared.Query) (out []*prepared.Query) {
	if q.Name == "" && !q.IsTemplate() {
		return nil
	}
	tx := t.reader(tableQueries)
	if other, ok := first[*prepared.Query](tx, tableQueries, byQueryName, nameKey(q.Name)); ok {
		out = append(out, other)
	}
	if other, ok := first[*prepared.Query](tx, tableQueries, byTemplate, templateKey(q.Name)); ok {
		out = append(out, other)
	}
	return out
}

// Delete deletes the query with the given ID. It returns a fault.NotFound error if there is none.
func (t QueryWriter) Delete(id string) error {
	q, ok := get[*prepared.Query](t, tableQueries, queryKey(id))
	if !ok {
		return MissingQuery(id)
	}
	t.delete(q)
	return nil
}

func (t QueryWriter) delete(q *prepared.Query) {
	t.remove(tableQueries, queryKey(q.ID), q)
	t.counts.queries--
	t.raise(keyQueries)
	t.queriesChanged = true
}

// MissingQuery returns the error for a change to a query that does not exist.
func MissingQuery(id string) error {
	return fault.Newf(fault.NotFound, "Cannot modify non-existent prepared query: '%s'", id)
}

// DeleteOfSession deletes the queries that are bound to a session.
func (t QueryWriter) DeleteOfSession(session string) {
	key := joinKey(strings.ToLower(session))
	for _, q := range slices.Collect(matching[*prepared.Query](t.reader(tableQueries), tableQueries, bySession, key)) {
		t.delete(q)
	}
}

// queriesChange returns the change that gives the feed the list of prepared queries, or removes it.
func queriesChange(tx *memdb.Txn) changefeed.Change {
	if list := prepared.ListOf(withPrefix[*prepared.Query](tx, tableQueries, primary, "")); list != nil {
		return changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Queries: list}}
	}
	return changefeed.Change{Op: changefeed.DocumentGone, Document: &changefeed.Document{Queries: new(prepared.List)}}
}
