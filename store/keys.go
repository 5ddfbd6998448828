package store

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/model/kv"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// ChangeKey applies an operation on a key. done is false if a condition of the operation, such
// as its index or lock, was not met.
func (s *Store) ChangeKey(ctx context.Context, op *kv.KeyOp) (done bool, err error) {
	v, _, err := Apply(ctx, s, fsm.TypeKey, op)
	if err != nil {
		return false, err
	}
	done, ok := v.(bool)
	if !ok {
		return false, fault.Newf(fault.Unknown,
			"bug: the write of key %q returned %T instead of true or false; please report this", op.Key, v)
	}
	return done, nil
}

const (
	// treeBatch is the number of keys deleted per log entry; larger trees need several entries. One
	// batch delays other writes by a few milliseconds. Above about 1,000 changes, memdb compares
	// whole tables to find the watchers to wake, which takes five times as long.
	treeBatch = 512
	// treeBytes limits the total length of the keys in one batch.
	treeBytes = 1 << 20
)

// DeleteTree deletes all keys with the given prefix. A tree of more than treeBatch keys is deleted
// in batches, in key order, calling bounded to get each batch's context. On error, the remaining
// keys are left in place.
func (s *Store) DeleteTree(ctx context.Context, prefix string, bounded func(context.Context) (context.Context, context.CancelFunc)) error {
	apply := func(do func(context.Context) error) error {
		ctx, cancel := bounded(ctx)
		defer cancel()
		return do(ctx)
	}
	all := s.State().Keys()
	// Clients may keep writing below the prefix, so the number of batches is fixed in advance. The
	// last one deletes whatever is left.
	for range all.CountUnder(prefix) / treeBatch {
		names := all.First(prefix, treeBatch+1, treeBytes)
		if len(names) <= 1 {
			break
		}
		ops := deletionsBefore(names[:len(names)-1], names[len(names)-1])
		if err := apply(func(ctx context.Context) error { _, err := s.Transact(ctx, ops); return err }); err != nil {
			return err
		}
	}
	return apply(func(ctx context.Context) error {
		_, err := s.ChangeKey(ctx, &kv.KeyOp{Verb: kv.DeleteTree, Key: prefix})
		return err
	})
}

// deletionsBefore returns few operations that delete the sorted keys, and no key from limit on. Each takes the shortest prefix of a key
// that limit lacks. For example, a/1, a/2 and b/1 before b/2 become the trees a and b/1.
func deletionsBefore(keys []string, limit string) (ops []kv.Op) {
	for _, key := range keys {
		shared := 0
		for shared < len(key) && key[shared] == limit[shared] {
			shared++
		}
		switch {
		case shared == len(key):
			ops = append(ops, kv.Op{KV: &kv.KeyOp{Verb: kv.Delete, Key: key}})
		case len(ops) == 0 || ops[len(ops)-1].KV.Key != key[:shared+1]:
			ops = append(ops, kv.Op{KV: &kv.KeyOp{Verb: kv.DeleteTree, Key: key[:shared+1]}})
		}
	}
	return ops
}

// CreateSession stores a new session through the raft log.
func (s *Store) CreateSession(ctx context.Context, session *kv.Session) error {
	_, _, err := Apply(ctx, s, fsm.TypeSession, &fsm.ChangeSession{Create: session})
	return err
}

// DestroySessions destroys the sessions with the given IDs. Unknown IDs are ignored.
func (s *Store) DestroySessions(ctx context.Context, ids ...string) error {
	_, _, err := Apply(ctx, s, fsm.TypeSession, &fsm.ChangeSession{Destroy: ids})
	return err
}

// Transact applies a transaction. The error is kv.TxnError if one of its operations failed.
func (s *Store) Transact(ctx context.Context, ops []kv.Op) ([]kv.Result, error) {
	v, _, err := Apply(ctx, s, fsm.TypeTxn, &fsm.Transaction{Ops: ops})
	if err != nil {
		return nil, err
	}
	results, ok := v.([]kv.Result)
	if !ok {
		return nil, fault.Newf(fault.Unknown, "bug: a transaction returned %T instead of its results; please report this", v)
	}
	return results, nil
}

// Cleanup removes the given lock delays and prunes tombstones up to the given index.
func (s *Store) Cleanup(ctx context.Context, delays []state.LockDelay, tombstones uint64) error {
	_, _, err := Apply(ctx, s, fsm.TypeCleanup, &fsm.Cleanup{Delays: delays, Tombstones: tombstones})
	return err
}
