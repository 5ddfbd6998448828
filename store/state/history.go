package state

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/generic"
	"consul.internal/model/history"
	"consul.internal/model/kv"
	prepared "consul.internal/model/query"
	"consul.internal/model/trust"
)

// KeepHistory makes commits record their changes in l. It must be called before any other use
// of the state. The history has no effect on the tables.
func (s *State) KeepHistory(l *history.Log) { s.history = l }

// History returns the log passed to KeepHistory, or nil.
func (s *State) History() *history.Log { return s.history }

// endCatalogEntry describes what the current log entry has changed in the catalog. A later entry of the transaction may undo that.
func (t *Txn) endCatalogEntry() {
	rows := t.catalogRows
	slices.SortStableFunc(rows, func(a, b formerRow) int { return a.compare(b.rowID) })
	for _, row := range slices.CompactFunc(rows, func(a, b formerRow) bool { return a.rowID == b.rowID }) {
		after, _ := get[any](t, row.table, row.key)
		c, listed := describe(exported(row.record), exported(after))
		if c.Kind == history.Instance && c.Verb == history.Changed {
			listed = row.record.(*serviceRow).Service != after.(*serviceRow).Service // otherwise only its warmup has begun
		}
		if c.At, c.Entry = t.appended, t.index; listed {
			t.catalogChanges = append(t.catalogChanges, c)
		}
	}
	t.catalogRows = rows[:0]
}

// recordHistory records the changes of a transaction, unless it replays old log entries.
func (t *Txn) recordHistory() {
	if !t.keepsHistory() {
		return
	}
	for _, c := range t.catalogChanges {
		c.Committed = t.index
		t.s.history.Record(t.s.Index()+1, c, true)
	}
	for table, written := range t.written {
		switch table {
		case tableNodes, tableServices, tableChecks:
			t.s.history.Record(t.s.Index()+1, history.Change{}, false)
		case tableKeys, tableSessions, tableConfig, tableQueries, tableDrains, tableTokens, tablePolicies, tableRoles, tableObjects:
			for key, after := range written {
				before, _ := first[any](t.base, table, primary, key)
				c, listed := describe(before, after)
				c.Entry, c.Committed = t.index, t.index
				c.Lasting = t.revisions.kept[rowID{table, key}]
				if t.several {
					c.Entry = modifyIndex(after)
				}
				t.s.history.Record(t.s.Index()+1, c, listed)
			}
		}
	}
}

// reconcileChecks tells the history how the checks stand, after changes that it has missed.
func (s *State) reconcileChecks() {
	if s.history == nil || s.Index() == 0 {
		return
	}
	var failing []history.Change
	for c := range withPrefix[*catalog.Check](s.read(nil), tableChecks, primary, "") {
		if c.Status != catalog.Passing {
			row, _ := describe(nil, c)
			failing = append(failing, row)
		}
	}
	s.history.Reconcile(s.Index(), failing, func(node, id string) catalog.Status {
		if c, ok := s.Inventory(nil).Check(node, id); ok {
			return c.Status
		}
		return ""
	})
}

// modifyIndex returns the index of the log entry that wrote a record. It returns 0 for a deletion, and for a drain.
func modifyIndex(rec any) uint64 {
	switch r := rec.(type) {
	case *kv.Entry:
		return r.ModifyIndex
	case *kv.Session:
		return r.ModifyIndex
	case *configentry.Entry:
		return r.ModifyIndex
	case *prepared.Query:
		return r.ModifyIndex
	case *acl.Token:
		return r.ModifyIndex
	case *acl.Policy:
		return r.ModifyIndex
	case *acl.Role:
		return r.ModifyIndex
	case *generic.Object:
		return r.ModifyIndex
	}
	return 0
}

// exported converts an internal record to a type that describe understands.
func exported(rec any) any {
	if row, ok := rec.(*serviceRow); ok {
		return &catalog.Instance{Node: &catalog.Node{Name: row.Node}, Service: row.Service}
	}
	return rec
}

// maxDetail limits the output of a check in a history.Change, in bytes.
const maxDetail = 160

// describe builds a history.Change from the old and new versions of a record, one of which may be nil. It
// returns false for changes that are not recorded, such as an update to a check's output.
func describe(before, after any) (history.Change, bool) {
	c, record := history.Change{Verb: history.Changed}, after
	switch {
	case before == nil:
		c.Verb = history.Created
	case after == nil:
		c.Verb, record = history.Deleted, before
	}
	switch r := record.(type) {
	case *catalog.Check:
		c.Kind, c.ID, c.Name, c.Node, c.Service = history.Check, r.CheckID, r.Name, r.Node, r.ServiceName
		if old, ok := before.(*catalog.Check); ok {
			c.From = old.Status
		}
		if after != nil {
			c.To = r.Status
		}
		if c.From != c.To && after != nil && c.To != catalog.Passing {
			text := cmp.Or(r.ShownOutput(), r.Notes)
			c.Detail = strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxDetail)], ""))
		}
		return c, c.From != c.To
	case *catalog.Instance:
		c.Kind, c.ID, c.Node, c.Service = history.Instance, r.Service.ID, r.Node.Name, r.Service.Name
	case *catalog.Node:
		c.Kind, c.Name, c.Node = history.Node, r.Name, r.Name
	case *kv.Entry:
		c.Kind, c.Name = history.Key, r.Key
		switch old, existed := before.(*kv.Entry); {
		case r.Session != "" && (!existed || old.Session != r.Session):
			c.Verb = history.Locked
		case existed && old.Session != r.Session:
			c.Verb = history.Unlocked
		}
	case *kv.Session:
		c.Kind, c.ID, c.Name, c.Node = history.Session, r.ID, r.Name, r.Node
	case *configentry.Entry:
		c.Kind, c.ID, c.Name = history.Config, r.Kind, r.Name
	case *prepared.Query:
		c.Kind, c.ID, c.Name = history.Query, r.ID, r.Name
		return c, r.Name != "" // an unnamed query's ID is a secret
	case *drainRow:
		c.Kind, c.ID, c.Name, c.Service, c.Detail = history.Drain, r.ID, r.Selection(), r.Service, r.Reason
		return c, before == nil || after == nil // skip updates, which change only the drain's kept service names
	case *acl.Token:
		c.Kind, c.ID, c.Name = history.Token, r.AccessorID, cmp.Or(r.Name, r.Description)
	case *acl.Policy:
		c.Kind, c.ID, c.Name = history.Policy, r.ID, r.Name
	case *acl.Role:
		c.Kind, c.ID, c.Name = history.Role, r.ID, r.Name
	case *generic.Object:
		c.Kind, c.ID, c.Name, c.Detail = history.Object, r.Kind, r.Name, r.Kind
		if m := new(trust.Machine); r.Kind == trust.KindMachines && json.Unmarshal(r.Value, m) == nil {
			c.Node, c.Machine = m.Name, &history.Machine{Datacenter: m.Site.Datacenter, Parts: append(m.Accessors.All(), m.Invitation)}
		}
	default:
		return c, false
	}
	return c, true
}
