package fsm

import (
	"consul.internal/model/configentry"
	"consul.internal/store/state"
)

// ChangeConfig is the body of a TypeConfig command. Its result is false if the CAS condition failed.
type ChangeConfig struct {
	Put        *configentry.Entry `cbor:",omitempty"` // entry to write
	Kind, Name string             `cbor:",omitempty"` // entry to delete
	CAS        *uint64            `cbor:",omitempty"` // the ModifyIndex that the entry must have
	Copied     bool               `cbor:",omitempty"` // replicated from the primary datacenter
}

func (c *ChangeConfig) apply(tx *state.Txn) (any, error) {
	w := state.ConfigWriter{Txn: tx}
	if c.Put != nil {
		return w.Put(c.Put, c.CAS, c.Copied)
	}
	return w.Delete(c.Kind, c.Name, c.CAS, c.Copied)
}
