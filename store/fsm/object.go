package fsm

import (
	"consul.internal/generic"
	"consul.internal/store/state"
)

// ChangeObject is the body of a TypeObject command; see state.Txn.ChangeObject. The leader has validated the object.
type ChangeObject struct {
	Object generic.Object
	CAS    *uint64 `cbor:",omitempty"`
}

func applyObject(tx *state.Txn, c *ChangeObject) (any, error) {
	return tx.ChangeObject(c.Object, c.CAS), nil
}
