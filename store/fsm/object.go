package fsm

import (
	"consul.internal/model/generic"
	"consul.internal/store/state"
)

// ChangeObject is the body of a TypeObject command; see state.Txn.ChangeObject. The leader has validated the object.
type ChangeObject struct {
	Object generic.Object
}

func applyObject(tx *state.Txn, c *ChangeObject) (any, error) {
	tx.ChangeObject(c.Object)
	return nil, nil
}
