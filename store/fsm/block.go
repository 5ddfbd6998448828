package fsm

import (
	"time"

	"consul.internal/acl"
	"consul.internal/store/state"
)

// ChangeBlock is the body of a TypeBlock command, which changes a token block. Exactly one of Put, Mark and Delete is set.
type ChangeBlock struct {
	Put    *acl.Block `cbor:",omitempty"`
	Mark   string     `cbor:",omitempty"` // accessor ID of the block whose TokenGoneTime is set to Gone
	Gone   *time.Time `cbor:",omitempty"`
	Delete string     `cbor:",omitempty"` // accessor ID of the block to delete
}

func applyBlock(tx *state.Txn, c *ChangeBlock) (any, error) {
	w := state.ACLWriter{Txn: tx}
	switch {
	case c.Put != nil:
		return nil, w.PutBlock(c.Put)
	case c.Mark != "":
		w.MarkBlock(c.Mark, c.Gone)
	default:
		w.DeleteBlock(c.Delete)
	}
	return nil, nil
}
