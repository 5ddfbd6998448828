package fsm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/store/state"
)

// Checkpoint is the body of a TypeCheckpoint command. It does not change the state, but makes every server checksum its state at
// this log position, so that the states can be compared.
//
// If Sum is set, the command instead announces the result of a comparison: a majority of voters had that checksum at an earlier
// checkpoint. A server with a different checksum must discard its state.
type Checkpoint struct {
	At      uint64 `cbor:",omitempty"` // index of the earlier checkpoint
	Sum     string `cbor:",omitempty"` // the majority's checksum at that checkpoint
	Version string `cbor:",omitempty"` // program version whose checksums were compared
}

// Sum is the checksum of a state. Within one program version, equal states have equal checksums,
// whether they were built from live entries, a replay or a snapshot.
type Sum struct {
	Index  uint64            // log index of the checkpoint
	Whole  string            // checksum of all tables
	Tables map[string]string // per-table checksums, for locating a difference
}

// OnCheckpoint registers a callback for each checkpoint applied while raft is running. The callback
// receives the state as of that checkpoint and must return quickly. OnCheckpoint must be called
// before any entry is applied.
func (f *FSM) OnCheckpoint(checkpoint func(index uint64, c Checkpoint, snap *state.Snapshot)) {
	f.checkpoint = checkpoint
}

// notifyCheckpoint invokes the OnCheckpoint callback if value is a Checkpoint.
func (f *FSM) notifyCheckpoint(index uint64, value any) {
	if c, ok := value.(Checkpoint); ok && f.checkpoint != nil {
		f.checkpoint(index, c, f.state.Snapshot())
	}
}

// newSumEncoding returns the encoding used for checksums. Unlike the snapshot encoding, it treats nil
// and empty slices and maps alike, because after a restore a record that had nil may share another
// record's empty value.
func newSumEncoding() (cbor.EncMode, error) {
	return cbor.EncOptions{Sort: cbor.SortBytewiseLexical, NilContainers: cbor.NilContainerAsEmpty}.EncMode()
}

// sumCheckInterval is how many records Sum processes between checks for cancellation.
const sumCheckInterval = 1024

// Sum computes the checksum of all records in snap. It may run concurrently with writes to the state.
func (f *FSM) Sum(ctx context.Context, index uint64, snap *state.Snapshot) (Sum, error) {
	sum := Sum{Index: index, Tables: map[string]string{}}
	all := sha256.New()
	var of hash.Hash
	var enc *cbor.Encoder
	table, n := "", 0
	end := func() {
		if of == nil {
			return
		}
		s := of.Sum(nil)
		sum.Tables[table] = hex.EncodeToString(s)
		fmt.Fprintf(all, "%s\x00%x\n", table, s)
	}
	for name, rec := range snap.Records() {
		if name != table {
			end()
			table, of = name, sha256.New()
			enc = f.sumEncoding.NewEncoder(of)
		}
		if err := enc.Encode(rec); err != nil {
			return Sum{}, fmt.Errorf("could not compute the checksum of table %s: %w", table, err)
		}
		n++
		if n%sumCheckInterval == 0 && ctx.Err() != nil {
			return Sum{}, context.Cause(ctx)
		}
	}
	end()
	sum.Whole = hex.EncodeToString(all.Sum(nil))
	return sum, nil
}
