package identity

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"path/filepath"

	"consul.internal/internal/untrusted"
	"consul.internal/model/trust"
)

const (
	// maxInspected is twice the size of a ledger with the most records of typical size.
	maxInspected = 256 << 20
	// maxInspectedValues is above the JSON values of a ledger with the most servers.
	maxInspectedValues = 500_000
)

// Inspect is Load for root's commands, which must not trust the agent's user with their time and memory. The result lacks the ledger's
// client agents and cancelled invitations, so it must never be saved.
func Inspect(dir string) (*trust.Identity, error) {
	path := filepath.Join(dir, File)
	data, err := untrusted.ReadFile(path, maxInspected)
	if err != nil {
		return nil, errUnreadable(err)
	}
	var e struct {
		envelope
		Identity undecoded
	}
	var skipped struct{ Ledger bulk }
	if json.Unmarshal(data, &e) != nil || e.Format != fileFormat || e.Sum != crc32.ChecksumIEEE(e.Identity) ||
		json.Unmarshal(e.Identity, &skipped) != nil {
		return nil, errDamaged(path)
	}
	values := untrusted.JSONValues(e.Identity) - untrusted.JSONValues(skipped.Ledger.Clients) - untrusted.JSONValues(skipped.Ledger.Cancelled)
	if values > maxInspectedValues {
		return nil, fmt.Errorf("%w (it has more records than a federation can have)", errDamaged(path))
	}
	var id struct {
		trust.Identity
		Ledger struct {
			trust.Ledger
			Clients, Cancelled undecoded
		}
	}
	if json.Unmarshal(e.Identity, &id) != nil || len(id.Ledger.Roots) == 0 {
		return nil, errDamaged(path)
	}
	id.Identity.Ledger = id.Ledger.Ledger.Merge(trust.Of())
	return &id.Identity, nil
}

// bulk is the part of a ledger that grows with the client agents.
type bulk struct{ Clients, Cancelled undecoded }

// undecoded is json.RawMessage without the copy.
type undecoded []byte

func (u *undecoded) UnmarshalJSON(text []byte) error {
	*u = text
	return nil
}
