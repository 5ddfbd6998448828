package fsm

import (
	"consul.internal/model/catalog"
	"consul.internal/store/state"
)

// ChangeDrain is the body of a TypeDrain command, which starts or ends a drain. The result of ending one is the
// *catalog.Drain, which is nil if it did not exist.
type ChangeDrain struct {
	Start *catalog.Drain `cbor:",omitempty"`
	End   string         `cbor:",omitempty"` // ID of the drain to end
	// KeepNames makes a new drain remember the services that lose instances while it is active, so that their names keep resolving.
	KeepNames bool `cbor:",omitempty" level:"8"`
}

func applyDrain(tx *state.Txn, c *ChangeDrain) (any, error) {
	if c.Start != nil {
		return nil, tx.StartDrain(c.Start, c.KeepNames)
	}
	return tx.EndDrain(c.End), nil
}
