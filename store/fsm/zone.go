package fsm

import (
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/store/state"
)

// ChangeZone is the body of a TypeZone command, which changes or deletes a DNS zone. The leader has checked the change.
type ChangeZone struct {
	Patch  *dnszone.Patch `cbor:",omitempty"` // or a part of it; see state.Txn.PatchZone
	Part   int            `cbor:",omitempty"`
	More   bool           `cbor:",omitempty"`
	Delete string         `cbor:",omitempty"` // the name of a zone
	// Remember makes a deletion keep the zone's serial.
	Remember bool `cbor:",omitempty" level:"8"`
	// Receipt is that of the UPDATE message which has caused the patch. It comes alone if the message changes nothing.
	Receipt *dnszone.Receipt `cbor:",omitempty"`
}

func applyZone(tx *state.Txn, c *ChangeZone) (_ any, err error) {
	switch {
	case c.Receipt != nil && tx.HasReceipt(c.Receipt.Message): // the leader has given up on a write that was committed later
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
