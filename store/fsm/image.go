package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/snapfile"
	"consul.internal/model/capability"
	"consul.internal/model/history"
	"consul.internal/store/state"
)

// image encodes and decodes state snapshots in the format that snapfile.Records reads. This is a
// chunked CBOR sequence (RFC 8742): a header, the records grouped by table, and a trailer with each
// table's record count. Each chunk is verified before it is decoded, and the state is replaced only
// after the last chunk.
type image struct{ codec codec }

// imageLevel returns the capability level that a server needs to read snap. The level rises only if snap contains data that older
// releases cannot read, so that older followers can accept snapshots from a newer leader during an upgrade.
func imageLevel(snap *state.Snapshot) capability.Level {
	if snap.Cluster().Promotion != nil {
		return max(snap.Level(), capability.Federation)
	}
	return snap.Level()
}

// write encodes snap, the state as of the given log index, to w.
func (im image) write(w io.Writer, snap *state.Snapshot, index uint64) error {
	out := snapfile.NewChunkWriter(w)
	enc := im.codec.enc.NewEncoder(out)
	cluster := snap.Cluster()
	err := enc.Encode(snapfile.Header{
		Magic: snapfile.StateMagic, Format: snapfile.StateFormat, Level: uint16(imageLevel(snap)),
		ClusterID: cluster.ID, Epoch: cluster.Epoch, Index: index,
	})
	if err != nil {
		return fmt.Errorf("could not write the snapshot: %w", err)
	}
	counts := map[string]uint64{}
	var raw bytes.Buffer // raw and record are reused, so that a snapshot causes no garbage collection
	var record snapfile.Record
	inner := im.codec.enc.NewEncoder(&raw)
	for table, rec := range snap.Records() {
		raw.Reset()
		if err := inner.Encode(rec); err != nil {
			return fmt.Errorf("could not write table %s to the snapshot: %w", table, err)
		}
		record.Table, record.Raw = table, raw.Bytes()
		if err := enc.Encode(&record); err != nil {
			return fmt.Errorf("could not write the snapshot: %w", err)
		}
		counts[table]++
	}
	trailer := snapfile.Record{Counts: counts}
	if all := snap.Journal().All(); len(all) > 0 {
		if trailer.History, err = im.codec.enc.Marshal(all); err != nil {
			return fmt.Errorf("could not write the history to the snapshot: %w", err)
		}
	}
	if err := cmp.Or(enc.Encode(trailer), out.Close()); err != nil {
		return fmt.Errorf("could not write the snapshot: %w", err)
	}
	return nil
}

// read replaces the contents of st with the snapshot read from r, and returns the snapshot's index.
func (im image) read(r io.Reader, st *state.State) (index uint64, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("could not restore the snapshot: %w", err)
		}
	}()
	c := snapfile.NewChunkReader(r)
	if _, ok := r.(CheckedReader); ok {
		c = snapfile.NewCheckedChunkReader(r)
	}
	dec := im.codec.dec.NewDecoder(c)
	var head snapfile.Header
	if err := dec.Decode(&head); err != nil {
		return 0, fmt.Errorf("the snapshot's header cannot be decoded: %w", err)
	}
	switch {
	case head.Magic != snapfile.StateMagic:
		return 0, errors.New("the data are not a snapshot of this program: use an archive of its \"consul snapshot save\"")
	case head.Format != snapfile.StateFormat, capability.Level(head.Level) > capability.Latest:
		return 0, fmt.Errorf(
			"the snapshot is of a newer version: it has format %d and level %d, this version knows format %d and level %d; "+
				"upgrade this server", head.Format, head.Level, snapfile.StateFormat, capability.Latest)
	}
	restore := st.Restore()
	if err := im.readRecords(dec, restore); err != nil {
		return 0, err
	}
	if n, err := io.Copy(io.Discard, dec.Buffered()); n != 0 || err != nil {
		return 0, errors.Join(errors.New("unexpected data after the snapshot's trailer: it is damaged, use another one"), err)
	}
	if n, err := c.Read(make([]byte, 1)); n != 0 {
		return 0, errors.New("unexpected data after the snapshot's trailer: it is damaged, use another one")
	} else if !errors.Is(err, io.EOF) {
		return 0, err
	}
	if err := restore.Commit(head.Index); err != nil {
		return 0, err
	}
	return head.Index, nil
}

// CheckedReader is implemented by readers whose entire content has already been verified against a
// checksum.
type CheckedReader interface{ Checked() }

// recordChunk is the number of records that are decoded at once. The comment on readChunk explains the size.
const recordChunk = 256

// readRecords reads all records and the trailer. Records are decoded on all processors, and
// inserted in order by the calling goroutine.
func (im image) readRecords(dec *cbor.Decoder, restore *state.Restore) error {
	type part struct {
		raw     []snapfile.Record
		records []any
		err     error // error that followed the last record
	}
	ended := errors.New("the snapshot has no more records")
	parts := func(yield func(*part) bool) {
		for {
			p := &part{raw: make([]snapfile.Record, 0, recordChunk)}
			for len(p.raw) < recordChunk && p.err == nil {
				var rec snapfile.Record
				if p.err = dec.Decode(&rec); errors.Is(p.err, io.EOF) {
					p.err = io.ErrUnexpectedEOF
				} else if p.err == nil {
					p.raw = append(p.raw, rec)
					if rec.Table == "" {
						p.err = ended
					}
				}
			}
			if !yield(p) || p.err != nil {
				return
			}
		}
	}
	decode := func(p *part) *part {
		for i, rec := range p.raw {
			if rec.Table == "" {
				break
			}
			into, err := restore.Record(rec.Table)
			if err == nil {
				if err = im.codec.dec.Unmarshal(rec.Raw, into); err != nil {
					err = fmt.Errorf("a snapshot record of table %s cannot be decoded: %w", rec.Table, err)
				}
			}
			if err != nil {
				p.raw, p.err = p.raw[:i], err
				break
			}
			p.records = append(p.records, into)
		}
		return p
	}
	counts := map[string]uint64{}
	return inOrder(parts, decode, func(p *part) error {
		for i, rec := range p.raw {
			if rec.Table == "" {
				if !maps.Equal(rec.Counts, counts) {
					return fmt.Errorf("the snapshot has %v records, but its trailer counts %v: it is damaged, use another one",
						counts, rec.Counts)
				}
				return im.readHistory(rec.History, restore)
			}
			counts[rec.Table]++
			if err := restore.Add(rec.Table, p.records[i]); err != nil {
				return err
			}
		}
		return p.err
	})
}

func (im image) readHistory(encoded []byte, restore *state.Restore) error {
	if len(encoded) == 0 {
		return nil
	}
	var all []*history.Revision
	if err := im.codec.dec.Unmarshal(encoded, &all); err != nil {
		return fmt.Errorf("the snapshot's history cannot be decoded: %w", err)
	}
	return restore.SetRevisions(all)
}
