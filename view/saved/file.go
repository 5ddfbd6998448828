package saved

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"reflect"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/fault"
	"consul.internal/view"
)

// A file is a sequence of records. A record replaces, patches or removes the earlier record of its name. It has one or more parts, so
// that neither the writer nor the reader needs a buffer for a whole service. A part consists of the magic, the length of the body, the
// CRC32C of length and body (Castagnoli, RFC 3720 appendix B.4), and the body in CBOR.
const (
	recordMagic = "cVw2" // lets the reader resynchronize after a corrupt part
	// formerMagic begins the records that release 0.8.0 can read, which have one part and are never patches. That release skips parts with
	// recordMagic. So that it never serves an outdated answer, a record with Hides comes between the two forms of a name.
	formerMagic = "cVw1"
	recordHead  = len(recordMagic) + 4 + 4
	maxPart     = 64 << 20 // larger than any record of release 0.8.0
	partChanges = 64
)

// body is the content of a record or of one of its parts: a name with its last known answer, a patch of that answer, or its removal.
type body struct {
	Datacenter string              `cbor:"d"`
	Kind       view.Kind           `cbor:"k"`
	Name       string              `cbor:"n"`
	Owner      string              `cbor:"o,omitempty"` // identifies the ACL token that read the name; see Config.Owner
	Gone       bool                `cbor:"g,omitempty"`
	Position   view.Position       `cbor:"t"`
	Changed    uint64              `cbor:"x,omitempty"`
	Version    uint64              `cbor:"v,omitempty"`
	Learned    int64               `cbor:"l,omitempty"` // Unix nanoseconds
	Changes    []view.StoredChange `cbor:"c,omitempty"`

	Base    *uint32  `cbor:"b,omitempty"` // for a patch: the checksum of the last part of the record that it continues
	Removed []member `cbor:"r,omitempty"` // for a patch

	Hides bool `cbor:"h,omitempty"` // a removal that only release 0.8.0 heeds

	Part int  `cbor:"i,omitempty"` // counts the parts of a record from 0
	More bool `cbor:"m,omitempty"` // another part follows
}

func (b *body) subject() view.Subject { return view.Subject{Kind: b.Kind, Name: b.Name} }

func (b *body) key() key { return key{b.Datacenter, b.subject().FromStored()} }

func (b *body) record() *view.Record {
	r := &view.Record{
		Datacenter: b.Datacenter, Position: b.Position, Changed: b.Changed, Version: b.Version, Learned: time.Unix(0, b.Learned),
	}
	r.Subject, r.Changes = view.FromStored(b.subject(), b.Changes)
	return r
}

// valid reports whether b, which was read from a file, is well formed.
func (b *body) valid() bool {
	setsNothing := b.Base != nil && len(b.Changes) == 0
	return b.Gone || setsNothing || b.record().Valid()
}

// fitsFormer reports whether release 0.8.0 can read the record.
func (b *body) fitsFormer() bool { return b.Base == nil && len(b.Changes) <= partChanges }

// bodyOf returns the on-disk form of r, or a tombstone for k if r is nil.
func bodyOf(k key, r *view.Record) *body {
	s := k.subject.ToStored()
	b := &body{Datacenter: k.datacenter, Kind: s.Kind, Name: s.Name, Gone: r == nil}
	if r != nil {
		b.Position, b.Changed, b.Version, b.Learned = r.Position, r.Changed, r.Version, r.Learned.UnixNano()
		_, b.Changes = view.ToStored(k.subject, r.Changes)
	}
	return b
}

// extent describes a record in the file.
type extent struct {
	size   int
	sum    uint32 // the checksum of the last part
	former bool   // the record has formerMagic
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

// encode writes a record to w. An error of the kind fault.Invalid concerns only this record, whose parts so far a reader ignores.
func (c codec) encode(w io.Writer, r *body) (at extent, err error) {
	changes, removed := r.Changes, r.Removed
	part, magic := *r, recordMagic
	if at.former = r.fitsFormer(); at.former {
		magic = formerMagic
	}
	for part.More = true; part.More; part.Part++ {
		part.Changes, changes = cut(changes)
		part.Removed, removed = cut(removed)
		part.More = len(changes)+len(removed) > 0
		content, err := c.enc.Marshal(&part)
		if err != nil {
			return at, fault.Newf(fault.Invalid, "could not encode %s for the DNS cache file: %w", r.key().subject, err)
		}
		if len(content) > maxPart {
			return at, fault.Newf(fault.Invalid,
				"%s is too large to be saved in the DNS cache file: %d bytes; after a restart it is fetched from a server",
				r.key().subject, len(content))
		}
		head := binary.BigEndian.AppendUint32([]byte(magic), uint32(len(content)))
		at.sum = checksum(head[len(recordMagic):], content)
		for _, b := range [][]byte{binary.BigEndian.AppendUint32(head, at.sum), content} {
			if _, err := w.Write(b); err != nil {
				return at, err
			}
			at.size += len(b)
		}
	}
	return at, nil
}

// cut returns the elements of s for the next part, and the rest.
func cut[T any](s []T) (head, rest []T) {
	n := min(len(s), partChanges)
	return s[:n], s[n:]
}

func checksum(length, content []byte) uint32 {
	t := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(length, t), t, content)
}
