package fsm

import (
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/kv"
	"consul.internal/store/state"
)

// ChangeSession is the body of a TypeSession command, which creates or destroys sessions.
type ChangeSession struct {
	Create  *kv.Session `cbor:",omitempty"`
	Destroy []string    `cbor:",omitempty"` // session IDs
}

func (c *ChangeSession) apply(tx *state.Txn) error {
	w := state.SessionWriter{Txn: tx}
	for _, id := range c.Destroy {
		w.Destroy(id)
	}
	if c.Create != nil {
		return w.Create(c.Create)
	}
	return nil
}

// Transaction is the body of a TypeTxn command.
type Transaction struct{ Ops []kv.Op }

// Cleanup is the body of a TypeCleanup command. The FSM reads no clock, so the leader decides what
// has expired and announces it with this command.
type Cleanup struct {
	Delays     []state.LockDelay `cbor:",omitempty"` // expired lock delays to remove
	Tombstones uint64            `cbor:",omitempty"` // index up to which tombstones are deleted
}

// maxPruned bounds the tombstones that one command deletes, so that other writes do not wait
// long.
const maxPruned = 10_000

func (c *Cleanup) apply(tx *state.Txn) {
	w := state.KeyWriter{Txn: tx}
	w.EndDelays(c.Delays)
	if c.Tombstones > 0 {
		w.PruneTombstones(c.Tombstones, maxPruned)
	}
}

// changeKey applies a TypeKey command. ok is false if the operation's precondition was not met.
func changeKey(tx *state.Txn, op *kv.KeyOp) (ok any, err error) {
	w := state.KeyWriter{Txn: tx}
	done := true
	switch op.Verb {
	case kv.Set:
		w.Set(op)
	case kv.CAS:
		_, done = w.CAS(op)
	case kv.Lock:
		_, done, err = w.Lock(op)
	case kv.Unlock:
		_, done, err = w.Unlock(op)
	case kv.Delete:
		w.Delete(op.Key)
	case kv.DeleteCAS:
		done = w.DeleteCAS(op.Key, op.Index)
	case kv.DeleteTree:
		w.DeleteTree(op.Key)
	default:
		err = fault.Newf(fault.Invalid, "unknown KV verb %q", op.Verb)
	}
	return done, err
}

func keyCommands(c codec) map[Type]command {
	return map[Type]command{
		TypeKey: newCommand(capability.First, c, changeKey).asPlain(),
		TypeSession: newCommand(capability.First, c, func(tx *state.Txn, in *ChangeSession) (any, error) {
			return nil, in.apply(tx)
		}),
		TypeTxn: newCommand(capability.First, c, func(tx *state.Txn, in *Transaction) (any, error) {
			return state.Operations{Txn: tx}.Apply(in.Ops)
		}),
		TypeCleanup: newCommand(capability.First, c, func(tx *state.Txn, in *Cleanup) (any, error) {
			in.apply(tx)
			return nil, nil
		}),
	}
}
