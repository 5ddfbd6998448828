package state

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/kv"
)

const (
	tableKeys   = "keys"
	tableDelays = "lock-delays"
)

// keyTable defines the KV table. Its primary key is the raw KV key, so keys that share a prefix are
// adjacent and can be watched together.
func keyTable() table {
	return table{
		record: func() any { return new(kv.Entry) },
		schema: &memdb.TableSchema{Name: tableKeys, Indexes: indexSchemas(
			newIndex(primary, true, func(e *kv.Entry) (string, bool) { return e.Key, true }),
			newIndex(bySession, false, func(e *kv.Entry) (string, bool) { return sessionKey(e.Session), e.Session != "" }),
		)},
	}
}

// LockDelay prevents a key from being locked for a while after the session holding it has ended. It
// remains until a log command deletes it, because only the leader keeps time.
type LockDelay struct {
	Key   string
	Delay time.Duration
	Index uint64 // raft index at which the delay started
}

func delayTable() table {
	return table{
		record: func() any { return new(LockDelay) },
		schema: &memdb.TableSchema{Name: tableDelays, Indexes: indexSchemas(
			newIndex(primary, true, func(d *LockDelay) (string, bool) { return d.Key, true }),
		)},
	}
}

// Keys provides read access to the key/value store.
type Keys struct{ s *State }

func (s *State) Keys() Keys { return Keys{s} }

// Get returns the entry for key, or nil, and the index at which the key was last changed or deleted.
func (r Keys) Get(ws memdb.WatchSet, key string) (uint64, *kv.Entry) {
	tx := r.s.read(ws)
	e, ok := firstWatched[*kv.Entry](tx, ws, tableKeys, primary, key)
	if ok {
		return max(e.ModifyIndex, 1), e
	}
	return deletedAt(tx, key), nil
}

// deletedAt returns the index at which a missing key was deleted, or the highest pruned index.
func deletedAt(tx *memdb.Txn, key string) uint64 {
	if t, ok := tombstonesIn(tx).of(key); ok {
		return max(t.Index, 1)
	}
	return prunedIndex(tx)
}

// List returns the entries under prefix, sorted by key, and the index of the last change or deletion
// under that prefix.
func (r Keys) List(ws memdb.WatchSet, prefix string) (uint64, []*kv.Entry) {
	var out []*kv.Entry
	index := r.each(ws, prefix, func(e *kv.Entry) { out = append(out, e) })
	return index, out
}

func (r Keys) Count() int { return r.CountUnder("") }

// CountUnder returns the number of keys that start with prefix.
func (r Keys) CountUnder(prefix string) (n int) {
	for range withPrefix[*kv.Entry](r.s.read(nil), tableKeys, primary, prefix) {
		n++
	}
	return n
}

// First returns the first keys under prefix, limited to the given count and total size in bytes. The
// first key is returned even if it alone exceeds the size.
func (r Keys) First(prefix string, most, size int) (names []string) {
	for e := range withPrefix[*kv.Entry](r.s.read(nil), tableKeys, primary, prefix) {
		if size -= len(e.Key); len(names) == most || (size < 0 && len(names) > 0) {
			break
		}
		names = append(names, e.Key)
	}
	return names
}

// Names returns the keys under prefix. If separator is not empty, each key is truncated after the
// first separator that follows the prefix, and duplicates are removed.
func (r Keys) Names(ws memdb.WatchSet, prefix, separator string) (uint64, []string) {
	var out []string
	index := r.each(ws, prefix, func(e *kv.Entry) { out = kv.AddName(out, e.Key, prefix, separator) })
	return index, out
}

func (r Keys) each(ws memdb.WatchSet, prefix string, do func(*kv.Entry)) (index uint64) {
	tx := r.s.read(ws)
	it, err := tx.Get(tableKeys, primary+"_prefix", prefix)
	must(err)
	ws.Add(it.WatchCh())
	iterate(it, func(e *kv.Entry) bool {
		index = max(index, e.ModifyIndex)
		do(e)
		return true
	})
	// A deleted key has a tombstone, or is covered by prunedIndex.
	for t := range tombstonesIn(tx).under(prefix) {
		index = max(index, t.Index)
	}
	return max(index, prunedIndex(tx))
}

// Delays returns the current lock delays.
func (r Keys) Delays(ws memdb.WatchSet) []*LockDelay {
	tx := r.s.read(ws)
	it, err := tx.Get(tableDelays, primary+"_prefix", "")
	must(err)
	ws.Add(it.WatchCh())
	var out []*LockDelay
	iterate(it, func(d *LockDelay) bool {
		out = append(out, d)
		return true
	})
	return out
}

// KeyWriter changes keys in a transaction.
type KeyWriter struct{ *Txn }

func (t KeyWriter) entry(key string) (*kv.Entry, bool) { return get[*kv.Entry](t, tableKeys, key) }

// put writes e in place of old, which may be nil. An unchanged entry keeps its ModifyIndex.
func (t KeyWriter) put(e, old *kv.Entry) *kv.Entry {
	if len(e.Value) == 0 {
		e.Value = nil
	}
	e.CreateIndex, e.ModifyIndex = t.index, t.index
	if old != nil {
		if old.Same(e) {
			return old
		}
		e.CreateIndex = old.CreateIndex
	} else {
		t.removeTombstone(e.Key)
	}
	t.Txn.put(tableKeys, e.Key, e)
	return e
}

// Set writes a key's value and flags, preserving any lock on the key.
func (t KeyWriter) Set(op *kv.KeyOp) *kv.Entry {
	old, ok := t.entry(op.Key)
	e := &kv.Entry{Key: op.Key, Value: op.Value, Flags: op.Flags}
	if ok {
		e.LockIndex, e.Session = old.LockIndex, old.Session
	}
	return t.put(e, old)
}

// CAS writes a key only if its ModifyIndex equals op.Index. An index of 0 means that the key must not
// exist.
func (t KeyWriter) CAS(op *kv.KeyOp) (*kv.Entry, bool) {
	old, ok := t.entry(op.Key)
	mustExist := op.Index != 0
	if ok != mustExist || (ok && old.ModifyIndex != op.Index) {
		return nil, false
	}
	return t.Set(op), true
}

// Lock writes a key and acquires its lock. It also succeeds if the session already holds the lock.
func (t KeyWriter) Lock(op *kv.KeyOp) (*kv.Entry, bool, error) {
	if op.Session == "" {
		return nil, false, fault.Newf(fault.Invalid, "missing session")
	}
	session, ok := get[*kv.Session](t, tableSessions, sessionKey(op.Session))
	if !ok {
		return nil, false, fault.Newf(fault.Invalid, "invalid session %q", op.Session)
	}
	old, ok := t.entry(op.Key)
	e := &kv.Entry{Key: op.Key, Value: op.Value, Flags: op.Flags, Session: session.ID, LockIndex: 1}
	switch {
	case ok && old.Session == session.ID:
		e.LockIndex = old.LockIndex
	case ok && old.Session != "":
		return nil, false, nil
	case t.Delayed(op.Key):
		return nil, false, nil
	case ok:
		e.LockIndex = old.LockIndex + 1
	}
	return t.put(e, old), true, nil
}

func (t KeyWriter) Delayed(key string) bool {
	_, ok := get[*LockDelay](t, tableDelays, key)
	return ok
}

// Unlock writes a key and releases its lock, if the session holds it.
func (t KeyWriter) Unlock(op *kv.KeyOp) (*kv.Entry, bool, error) {
	if op.Session == "" {
		return nil, false, fault.Newf(fault.Invalid, "missing session")
	}
	old, ok := t.entry(op.Key)
	if !ok || !strings.EqualFold(old.Session, op.Session) {
		return nil, false, nil
	}
	return t.put(&kv.Entry{Key: op.Key, Value: op.Value, Flags: op.Flags, LockIndex: old.LockIndex}, old), true, nil
}

// Delete deletes a key, if it exists.
func (t KeyWriter) Delete(key string) {
	if e, ok := t.entry(key); ok {
		t.delete(e)
	}
}

func (t KeyWriter) delete(e *kv.Entry) {
	t.remove(tableKeys, e.Key, e)
	t.ownTombstones().add(tombstone{e.Key, t.index})
}

// DeleteCAS deletes a key only if its ModifyIndex equals index, and reports whether it succeeded.
// Deleting a missing key counts as success.
func (t KeyWriter) DeleteCAS(key string, index uint64) bool {
	e, ok := t.entry(key)
	if !ok {
		return true
	}
	if e.ModifyIndex != index {
		return false
	}
	t.delete(e)
	return true
}

// DeleteTree deletes all keys that start with prefix.
func (t KeyWriter) DeleteTree(prefix string) {
	entries := t.tree(prefix)
	if len(entries) == 0 {
		return
	}
	_, err := t.tx.DeletePrefix(tableKeys, primary+"_prefix", prefix) // tree has flushed the pending writes
	must(err)
	own := t.ownTombstones()
	for _, e := range entries {
		t.remember(tableKeys, e.Key, nil)
		own.add(tombstone{e.Key, t.index})
	}
}

// tree returns the entries whose keys start with prefix.
func (t KeyWriter) tree(prefix string) []*kv.Entry {
	return slices.Collect(withPrefix[*kv.Entry](t.reader(tableKeys), tableKeys, primary, prefix))
}

// releaseLocks unlocks or deletes the keys held by s, according to s.Behavior, and starts their lock
// delays.
func (t KeyWriter) releaseLocks(s *kv.Session) {
	held := slices.Collect(matching[*kv.Entry](t.reader(tableKeys), tableKeys, bySession, sessionKey(s.ID)))
	for _, e := range held {
		if s.Behavior == kv.DeleteEntries {
			t.delete(e)
		} else {
			t.put(&kv.Entry{Key: e.Key, Value: e.Value, Flags: e.Flags, LockIndex: e.LockIndex}, e)
		}
		if delay := s.Delay(); delay > 0 {
			t.Txn.put(tableDelays, e.Key, &LockDelay{Key: e.Key, Delay: delay, Index: t.index})
		}
	}
}

// EndDelays deletes the given lock delays, skipping any that have since been restarted.
func (t KeyWriter) EndDelays(ended []LockDelay) {
	for _, d := range ended {
		if row, ok := get[*LockDelay](t, tableDelays, d.Key); ok && row.Index <= d.Index {
			t.remove(tableDelays, d.Key, row)
		}
	}
}
