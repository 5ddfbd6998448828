package saved

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"reflect"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/fault"
	"consul.internal/view"
)

// A file is a sequence of records: magic, length of the body, CRC32C of length and body
// (Castagnoli, RFC 3720 appendix B.4), and the body in CBOR. A later record of a name
// replaces an earlier one.
const (
	recordMagic = "cVw1" // lets the reader resynchronize after a corrupt record
	recordHead  = len(recordMagic) + 4 + 4
	maxRecord   = 64 << 20 // larger than anything a mirror accepts
	maxFile     = 256 << 20
)

// body is the content of a record: a name with its last known answer, or its removal. It uses the format of release 0.2.0, so that
// a downgraded agent can read it.
type body struct {
	Datacenter string              `cbor:"d"`
	Kind       view.Kind           `cbor:"k"`
	Name       string              `cbor:"n"`
	Owner      string              `cbor:"o,omitempty"` // identifies the ACL token that read the name; see Config.Owner
	Gone       bool                `cbor:"g,omitempty"`
	Position   view.Position       `cbor:"t"`
	Changed    uint64              `cbor:"x,omitempty"`
	Learned    int64               `cbor:"l,omitempty"` // Unix nanoseconds
	Changes    []view.StoredChange `cbor:"c,omitempty"`
}

func (b *body) subject() view.Subject { return view.Subject{Kind: b.Kind, Name: b.Name} }

func (b *body) key() key { return key{b.Datacenter, b.subject().FromStored()} }

func (b *body) record() *view.Record {
	r := &view.Record{Datacenter: b.Datacenter, Position: b.Position, Changed: b.Changed, Learned: time.Unix(0, b.Learned)}
	r.Subject, r.Changes = view.FromStored(b.subject(), b.Changes)
	return r
}

// bodyOf returns the on-disk form of r, or a tombstone for k if r is nil.
func bodyOf(k key, r *view.Record) *body {
	s := k.subject.ToStored()
	b := &body{Datacenter: k.datacenter, Kind: s.Kind, Name: s.Name, Gone: r == nil}
	if r != nil {
		b.Position, b.Changed, b.Learned = r.Position, r.Changed, r.Learned.UnixNano()
		_, b.Changes = view.ToStored(k.subject, r.Changes)
	}
	return b
}

// codec converts record bodies to and from CBOR.
type codec struct {
	enc cbor.EncMode
	dec cbor.DecMode
}

func newCodec() (codec, error) {
	enc, err := cbor.EncOptions{}.EncMode()
	if err != nil {
		return codec{}, err
	}
	dec, err := cbor.DecOptions{
		MaxNestedLevels: 64, // matches the state store's limit
		DefaultMapType:  reflect.TypeFor[map[string]any](),
	}.DecMode()
	return codec{enc, dec}, err
}

// encode appends a record to b.
func (c codec) encode(b []byte, r *body) ([]byte, error) {
	content, err := c.enc.Marshal(r)
	if err != nil {
		return b, err
	}
	if len(content) > maxRecord {
		return b, fault.Newf(fault.Invalid,
			"%s is too large to be saved in the DNS cache file: %d bytes; after a restart it is fetched from a server",
			r.key().subject, len(content))
	}
	b = append(b, recordMagic...)
	start := len(b)
	b = binary.BigEndian.AppendUint32(b, uint32(len(content)))
	b = binary.BigEndian.AppendUint32(b, checksum(b[start:], content))
	return append(b, content...), nil
}

func checksum(length, content []byte) uint32 {
	t := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(length, t), t, content)
}

// decode returns the first record in b and its size, or false if the record is corrupt. The
// spent result is the number of bytes checksummed, even on failure.
func (c codec) decode(b []byte) (r *body, size, spent int, ok bool) {
	if len(b) < recordHead || string(b[:len(recordMagic)]) != recordMagic {
		return nil, 0, 0, false
	}
	length := b[len(recordMagic) : len(recordMagic)+4]
	n := int(binary.BigEndian.Uint32(length))
	if n < 0 || n > maxRecord || n > len(b)-recordHead { // n can be negative on a 32-bit machine
		return nil, 0, 0, false
	}
	content := b[recordHead : recordHead+n]
	if checksum(length, content) != binary.BigEndian.Uint32(b[len(recordMagic)+4:]) {
		return nil, 0, n, false
	}
	r = &body{}
	if c.dec.Unmarshal(content, r) != nil || (!r.Gone && !r.record().Valid()) {
		return nil, 0, n, false
	}
	return r, recordHead + n, n, true
}

// decodeAll calls visit for each valid record in b and returns the number of corrupt regions
// that it skipped.
func (c codec) decodeAll(b []byte, visit func(r *body, size int)) (damaged int) {
	// Without a limit, a file with the magic at every position would take quadratic
	// time.
	budget := 4 * len(b)
	broken := false
	for len(b) > 0 && budget >= 0 {
		r, size, spent, ok := c.decode(b)
		budget -= spent
		if ok {
			visit(r, size)
			b, broken = b[size:], false
			continue
		}
		if !broken {
			damaged++
			broken = true
		}
		next := bytes.Index(b[1:], []byte(recordMagic))
		if next < 0 {
			break
		}
		b = b[1+next:]
	}
	return damaged
}
