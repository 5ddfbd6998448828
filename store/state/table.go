package state

import (
	"fmt"
	"iter"
	"strings"

	"consul.internal/model/capability"
	"github.com/hashicorp/go-memdb"
)

// table pairs a memdb schema with the record constructor used to decode snapshots.
type table struct {
	schema *memdb.TableSchema
	record func() any // returns a pointer to an empty record
	// level is the capability level that a server needs to read this table's rows; 0 if every release can read them.
	level capability.Level
	// rowLevel, if non-nil, returns the highest capability level that the content of any row requires.
	rowLevel func(*memdb.Txn) capability.Level
}

// tables returns all tables in snapshot order. Derived tables are saved too, so that a restore
// needs no second pass.
func tables() []table {
	return []table{
		clusterTable(),
		indexTable(),
		nodeTable(),
		serviceTable(),
		nameTable(),
		checkTable(),
		queryTable(),
		coordinateTable(),
		configTable(),
		virtualTable(),
		tokenTable(),
		policyTable(),
		roleTable(),
		methodTable(),
		bindingTable(),
		caTable(),
		drainTable(),
		blockTable(),
		zoneTable(),
		zonePartTable(),
		tsigTable(),
		receiptTable(),
		objectTable(),
		sessionTable(), // DNS does not depend on this or later tables; see afterCatalog
		keyTable(),
		tombstoneTable(),
		delayTable(),
	}
}

// Tables returns the names of all tables, in the order they appear in a snapshot.
func Tables() []string {
	var names []string
	for _, t := range tables() {
		names = append(names, t.schema.Name)
	}
	return names
}

// Level returns the capability level that a server needs to read the snapshot. It does not take Cluster.Promotion into account.
func (s *Snapshot) Level() capability.Level {
	level := capability.First
	for _, t := range tables() {
		if _, some := first[any](s.tx, t.schema.Name, primary+"_prefix", ""); some {
			level = max(level, t.level)
		}
		if t.rowLevel != nil {
			level = max(level, t.rowLevel(s.tx))
		}
	}
	return level
}

func schema() *memdb.DBSchema {
	s := &memdb.DBSchema{Tables: map[string]*memdb.TableSchema{}}
	for _, t := range tables() {
		s.Tables[t.schema.Name] = t.schema
	}
	return s
}

// primary is the name that memdb requires for the unique main index of a table.
const primary = "id"

// newIndex defines a memdb index over records of type T. The key function returns a record's index
// key, usually built with joinKey, or false to leave the record out of the index.
func newIndex[T any](name string, unique bool, key func(T) (value string, ok bool)) *memdb.IndexSchema {
	return &memdb.IndexSchema{Name: name, Unique: unique, AllowMissing: name != primary, Indexer: indexer[T]{key}}
}

type indexer[T any] struct{ key func(T) (string, bool) }

func (x indexer[T]) FromObject(o any) (bool, []byte, error) {
	r, ok := o.(T)
	if !ok {
		return false, nil, fmt.Errorf("bug: a record of type %T was written to the table of another type; please report this", o)
	}
	k, ok := x.key(r)
	return ok, []byte(k), nil
}

func (x indexer[T]) FromArgs(args ...any) ([]byte, error) {
	if len(args) == 1 {
		if k, ok := args[0].(string); ok {
			return []byte(k), nil
		}
	}
	return nil, fmt.Errorf("bug: a table was searched by %v instead of one string; please report this", args)
}

func (x indexer[T]) PrefixFromArgs(args ...any) ([]byte, error) { return x.FromArgs(args...) }

// joinKey returns an index key. Each part ends in NUL, so that no key is a prefix of another
// one by accident. Registrations with NUL in a name are refused.
func joinKey(parts ...string) string { return strings.Join(parts, "\x00") + "\x00" }

func indexSchemas(list ...*memdb.IndexSchema) map[string]*memdb.IndexSchema {
	m := map[string]*memdb.IndexSchema{}
	for _, x := range list {
		m[x.Name] = x
	}
	return m
}

// must panics on a memdb error. These arise only from an unknown table or index name, which any test
// would catch. Continuing would let the servers' states diverge.
func must(err error) {
	if err != nil {
		panic("state: " + err.Error())
	}
}

// first returns the first record that matches key in the given index.
func first[T any](tx *memdb.Txn, table, index, key string) (rec T, ok bool) {
	raw, err := tx.First(table, index, key)
	must(err)
	if raw == nil {
		return rec, false
	}
	return raw.(T), true
}

// firstWatched is like first but also adds to ws a channel that is closed when the result may have
// changed.
func firstWatched[T any](tx *memdb.Txn, ws memdb.WatchSet, table, index, key string) (rec T, ok bool) {
	ch, raw, err := tx.FirstWatch(table, index, key)
	must(err)
	ws.Add(ch)
	if raw == nil {
		return rec, false
	}
	return raw.(T), true
}

// matching yields the records that match key in the given index, in index order.
func matching[T any](tx *memdb.Txn, table, index, key string) iter.Seq[T] {
	return func(yield func(T) bool) {
		it, err := tx.Get(table, index, key)
		must(err)
		iterate(it, yield)
	}
}

// withPrefix yields the records whose index key starts with prefix; "" selects all records.
func withPrefix[T any](tx *memdb.Txn, table, index, prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		it, err := tx.Get(table, index+"_prefix", prefix)
		must(err)
		iterate(it, yield)
	}
}

func iterate[T any](it memdb.ResultIterator, yield func(T) bool) {
	for raw := it.Next(); raw != nil; raw = it.Next() {
		if !yield(raw.(T)) {
			return
		}
	}
}
