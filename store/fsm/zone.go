package fsm

import (
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/store/state"
)

// ChangeZone is the body of a TypeZone command, which changes or deletes a DNS zone. The leader has checked the change.
type ChangeZone struct {
	Patch  *dnszone.Patch `cbor:",omitempty"` // a complete patch, or one part of a large patch; see state.Txn.PatchZone
	Part   int            `cbor:",omitempty"`
	More   bool           `cbor:",omitempty"`
	Delete string         `cbor:",omitempty"` // the name of a zone
	// Remember makes a deletion record the zone's last serial, so that a recreated zone can start above that serial.
	Remember bool `cbor:",omitempty" level:"8"`
	// Receipt records the DNS UPDATE message that caused Patch. If the message changed nothing, Receipt is the only field set.
	Receipt *dnszone.Receipt `cbor:",omitempty"`
}

func applyZone(tx *state.Txn, c *ChangeZone) (_ any, err error) {
	switch {
	case c.Receipt != nil && tx.HasReceipt(c.Receipt.Message): // an earlier attempt committed after the leader gave up on it
		err = fault.Newf(fault.Unavailable, "an earlier attempt of the DNS update has just been written; send it again")
	case c.Patch != nil:
		err = tx.PatchZone(c.Patch, max(c.Part, 0), c.More)
	case c.Receipt == nil:
		if c.Remember {
			tx.RememberZone(c.Delete)
		}
		tx.DeleteZone(c.Delete)
	}
	if c.Receipt != nil && err == nil {
		tx.AddReceipt(c.Receipt)
	}
	return nil, err
}

// ChangeTSIG is the body of a TypeTSIG command, which writes or deletes a TSIG key. The leader has checked the change.
type ChangeTSIG struct {
	Put    *dnszone.TSIGKey `cbor:",omitempty"`
	Delete string           `cbor:",omitempty"` // the name of a key
}

func applyTSIG(tx *state.Txn, c *ChangeTSIG) (any, error) {
	if c.Put != nil {
		tx.PutTSIGKey(c.Put)
	} else {
		tx.DeleteTSIGKey(c.Delete)
	}
	return nil, nil
}
