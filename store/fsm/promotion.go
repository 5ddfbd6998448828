package fsm

import (
	"consul.internal/model/promotion"
	"consul.internal/store/state"
)

// SetPromotion is the body of a TypePromotion command.
type SetPromotion struct {
	Record promotion.Record
	Source string `cbor:",omitempty"` // replaces state.Cluster.Source
	// JumpDue sets state.Cluster.JumpDue, which means that the DNS zones' serials must be raised. They are raised later by ordinary
	// zone patches, which release 0.3.0 can replay.
	JumpDue bool `cbor:",omitempty" level:"8"`
}

func applyPromotion(tx *state.Txn, in *SetPromotion) (any, error) {
	if err := tx.SetPromotion(&in.Record); err != nil {
		return nil, err
	}
	if in.Source != "" {
		tx.SetSource(in.Source)
	}
	if in.JumpDue {
		tx.SetJumpDue(true)
	}
	return nil, nil
}
