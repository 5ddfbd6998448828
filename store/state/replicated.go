package state

import (
	"iter"
	"slices"
	"sort"
	"sync"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/model/configentry"
)

// maxLogged is the number of changes that a server remembers at least, for each replicated table. It keeps up to twice as many.
const maxLogged = 16 << 10

// Table is one version of a table that secondary datacenters replicate. Its keys cross datacenters, so their format must not change.
type Table[T any] struct {
	acls ACLs
	name string // of the table, and of its index row
	key  func(*T) string
}

// TokenTable returns the tokens.
func (s *State) TokenTable() Table[acl.Token] {
	return Table[acl.Token]{s.ACLs(nil), tableTokens, func(t *acl.Token) string { return idKey(t.AccessorID) }}
}

// PolicyTable returns the ACL policies.
func (s *State) PolicyTable() Table[acl.Policy] {
	return Table[acl.Policy]{s.ACLs(nil), tablePolicies, func(p *acl.Policy) string { return idKey(p.ID) }}
}

// RoleTable returns the roles.
func (s *State) RoleTable() Table[acl.Role] {
	return Table[acl.Role]{s.ACLs(nil), tableRoles, func(r *acl.Role) string { return idKey(r.ID) }}
}

// EntryTable returns the config entries.
func (s *State) EntryTable() Table[configentry.Entry] {
	return Table[configentry.Entry]{s.ACLs(nil), tableConfig, func(e *configentry.Entry) string { return configKey(e.Kind, e.Name) }}
}

// ACLs returns the ACLs of the same version.
func (t Table[T]) ACLs() ACLs { return t.acls }

// Watch adds the table to ws, and returns its index for blocking queries.
func (t Table[T]) Watch(ws memdb.WatchSet) uint64 {
	ws.Add(t.acls.db.replaced)
	watchTable(t.acls.tx, ws, t.name)
	return indexAt(t.acls.tx, nil, t.name, nil)
}

// Version returns the raft index of the table's last change, or 0, and State.Restored.
func (t Table[T]) Version() (index, restored uint64) {
	return lastChange(t.acls.tx, t.name), t.acls.db.restored
}

func lastChange(tx *memdb.Txn, table string) uint64 {
	if row, ok := first[*indexRow](tx, tableIndexes, primary, joinKey(table)); ok {
		return row.Index
	}
	return 0
}

// Key returns the primary key of a row.
func (t Table[T]) Key(row *T) string { return t.key(row) }

// Get returns the row with the given key, or nil.
func (t Table[T]) Get(key string) *T {
	row, _ := first[*T](t.acls.tx, t.name, primary, key)
	return row
}

// Rows estimates the number of rows; see Rows.
func (t Table[T]) Rows() int { return countRows(t.After("")) }

// After yields the rows with a greater key, in the order of their keys.
func (t Table[T]) After(key string) iter.Seq[*T] {
	if key == "" {
		return withPrefix[*T](t.acls.tx, t.name, primary, "")
	}
	return func(yield func(*T) bool) {
		it, err := t.acls.tx.LowerBound(t.name, primary, key+"\x00")
		must(err)
		iterate(it, yield)
	}
}

// ChangedSince returns the sorted keys of the rows that were written or deleted after the table's Version was index. It may return
// further keys. known is false if this server does not remember all of them.
func (t Table[T]) ChangedSince(index uint64) (keys []string, known bool) {
	now, _ := t.Version()
	if index >= now {
		return nil, index == now
	}
	keys, known = t.acls.db.changes.since(t.name, index)
	slices.Sort(keys)
	return slices.Compact(keys), known
}

// changeLogs remembers the keys of the latest changes to the replicated tables. It is only in memory, so a restore and a restart from a
// snapshot start a new one.
type changeLogs struct {
	mu     sync.Mutex
	tables map[string]*changeLog
}

// changeLog has every change of a table after the index from.
type changeLog struct {
	from    uint64
	changes []loggedChange // oldest first
}

type loggedChange struct {
	index uint64
	key   string
}

func (c *changeLogs) since(table string, index uint64) (keys []string, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	log := c.tables[table]
	if log == nil || index < log.from {
		return nil, false
	}
	next := sort.Search(len(log.changes), func(i int) bool { return log.changes[i].index > index })
	for _, change := range log.changes[next:] {
		keys = append(keys, change.key)
	}
	return keys, true
}

// add notes the rows that have changed a table from the version before to the version after.
func (c *changeLogs) add(table string, before, after uint64, rows map[string]any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables == nil {
		c.tables = map[string]*changeLog{}
	}
	log := c.tables[table]
	if log == nil {
		log = &changeLog{from: before}
		c.tables[table] = log
	}
	for key := range rows {
		log.changes = append(log.changes, loggedChange{after, key})
	}
	if dropped := len(log.changes) - maxLogged; dropped > maxLogged {
		log.from, log.changes = log.changes[dropped-1].index, slices.Clone(log.changes[dropped:])
	}
}

// logChanges adds the transaction to the change logs. It must run after writeIndexes, and before readers can see the transaction.
func (t *Txn) logChanges() {
	for _, table := range []string{tableTokens, tablePolicies, tableRoles, tableConfig} {
		if len(t.written[table]) == 0 {
			continue
		}
		if row, ok := get[*indexRow](t, tableIndexes, joinKey(table)); ok {
			t.s.db.Load().changes.add(table, lastChange(t.base, table), row.Index, t.written[table])
		}
	}
}
