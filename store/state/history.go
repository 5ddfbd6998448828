package state

import (
	"consul.internal/model/catalog"
	"consul.internal/model/history"
)

// KeepHistory makes commits record their changes in l. It must be called before any other use
// of the state. The history has no effect on the tables.
func (s *State) KeepHistory(l *history.Log) { s.history = l }

// History returns the log passed to KeepHistory, or nil.
func (s *State) History() *history.Log { return s.history }

// recordHistory records the changes of a transaction, unless it replays old log entries.
func (t *Txn) recordHistory() {
	if t.s.history == nil || t.s.feedHeld {
		return
	}
	for table, written := range t.written {
		switch table {
		case tableNodes, tableServices, tableChecks, tableKeys, tableSessions,
			tableConfig, tableQueries, tableTokens, tablePolicies, tableRoles:
			for key, after := range written {
				before, _ := first[any](t.base, table, primary, key)
				t.s.history.Record(t.s.Index()+1, exported(before), exported(after))
			}
		}
	}
}

// exported converts an internal record to a type that package history understands.
func exported(rec any) any {
	if row, ok := rec.(*serviceRow); ok {
		return &catalog.Instance{Node: &catalog.Node{Name: row.Node}, Service: row.Service}
	}
	return rec
}
