package fsm

import "consul.internal/store/state"

// ChangeVirtual is the body of a TypeVirtual command. It enables virtual addresses and, if Service is
// set, replaces that service's manually assigned addresses. Its result is a state.ManualResult.
type ChangeVirtual struct {
	Service string   `cbor:",omitempty" level:"3"`
	Manual  []string `cbor:",omitempty" level:"3"`
}

func applyVirtual(tx *state.Txn, c *ChangeVirtual) (any, error) {
	tx.EnableVirtual()
	return tx.SetManual(c.Service, c.Manual), nil
}
