package fsm

import "consul.internal/store/state"

// ChangeVirtual is the body of TypeVirtual. It turns virtual addresses on, and replaces the
// manual ones of Service, if that is set. Its result is a state.ManualResult.
type ChangeVirtual struct {
	Service string   `cbor:",omitempty" level:"3"`
	Manual  []string `cbor:",omitempty" level:"3"`
}

func applyVirtual(tx *state.Txn, c *ChangeVirtual) (any, error) {
	tx.EnableVirtual()
	return tx.SetManual(c.Service, c.Manual), nil
}
