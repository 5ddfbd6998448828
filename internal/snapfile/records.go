package snapfile

import (
	"errors"
	"io"
	"maps"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/fault"
)

// A snapshot's state is a sequence of chunks (see ChunkWriter). Their concatenated payloads form
// a CBOR sequence (RFC 8742): a header, the records grouped by table, and a trailer with each
// table's record count.

// Header is the first CBOR value in a snapshot's state.
type Header struct {
	Magic     string
	Format    int
	Level     uint16
	ClusterID string
	Epoch     uint64
	Index     uint64 // index of the last applied log entry
}

// Record is an encoded table row in a snapshot's state, or the state's trailer.
type Record struct {
	Table string          `cbor:"t,omitempty"`
	Raw   cbor.RawMessage `cbor:"r,omitempty"`
	// Counts is the number of records in each table. It is set only in the trailer, whose Table
	// is empty.
	Counts map[string]uint64 `cbor:"n,omitempty"`
	// History is the encoded persistent history.
	// It is a field of the trailer, because release 0.3.0 skips unknown fields but rejects unknown tables.
	History []byte `cbor:"h,omitempty"`
}

const (
	// StateMagic and StateFormat identify the current state encoding in a Header.
	StateMagic  = "consul-state"
	StateFormat = 1
)

// Records reads and verifies a snapshot's state, calling visit for each record once its bytes
// have passed their checksum.
func Records(state io.Reader, visit func(Record) error) (head Header, err error) {
	c := NewChunkReader(state)
	mode, err := cbor.DecOptions{MaxNestedLevels: maxNesting}.DecMode()
	if err != nil {
		return head, err
	}
	dec := mode.NewDecoder(c)
	if err := dec.Decode(&head); err != nil {
		return head, fault.Newf(fault.Invalid, "could not decode the header of the snapshot's state: %w", short(err))
	}
	if head.Magic != StateMagic || head.Format != StateFormat {
		return head, fault.Newf(fault.Invalid,
			"the snapshot's state was not written by this program, or by a newer version (%q, format %d): "+
				"use the version that saved it", head.Magic, head.Format)
	}
	counts := map[string]uint64{}
	for {
		var rec Record
		if err := dec.Decode(&rec); err != nil {
			return head, fault.Newf(fault.Invalid, "could not decode a record of the snapshot's state: %w", short(err))
		}
		if rec.Table == "" {
			if !maps.Equal(rec.Counts, counts) {
				return head, fault.Newf(fault.Invalid,
					"the snapshot's state has %v records, but its trailer counts %v: it is damaged, use another one", counts, rec.Counts)
			}
			break
		}
		counts[rec.Table]++
		if err := visit(rec); err != nil {
			return head, err
		}
	}
	if n, err := io.Copy(io.Discard, dec.Buffered()); n != 0 || err != nil {
		return head, fault.Newf(fault.Invalid, "could not read the snapshot after its last record: %w", or(err, errTail))
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		return head, fault.Newf(fault.Invalid, "could not read the snapshot after its last record: %w", or(err, errTail))
	}
	return head, nil
}
