// Package codec encodes the messages between agents in CBOR (RFC 8949). Before it
// decodes a message, it estimates how much memory that would take.
package codec

import (
	"bytes"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// MaxMessage is the maximum message size in bytes. It is enough for replies from large catalogs,
// yet small enough for a server to hold several such messages in memory.
const MaxMessage = 8 << 20

const (
	// maxNesting is the maximum nesting depth of a message. Most messages have about ten levels,
	// and the store enforces a lower limit on free-form fields.
	maxNesting = 96
	// maxElements is the maximum length of an array or map. Each element takes at least a byte, so
	// the message size and the memory estimate are the effective limits.
	maxElements = MaxMessage
)

// Codec encodes and decodes messages. It is safe for concurrent use.
type Codec struct {
	enc    cbor.EncMode
	dec    cbor.DecMode
	shapes shapes
}

// New returns a Codec that enforces this package's decoding limits.
func New() (*Codec, error) {
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		return nil, err
	}
	dec, err := cbor.DecOptions{
		MaxNestedLevels:  maxNesting,
		MaxArrayElements: maxElements,
		MaxMapPairs:      maxElements,
		IndefLength:      cbor.IndefLengthForbidden,
		TagsMd:           cbor.TagsForbidden,
		// Check output may contain arbitrary bytes; the store validates it.
		UTF8:              cbor.UTF8DecodeInvalid,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
		DefaultMapType:    reflect.TypeFor[map[string]any](), // as in JSON
	}.DecMode()
	return &Codec{enc: enc, dec: dec}, err
}

// Encode returns the CBOR encoding of v.
func (c *Codec) Encode(v any) ([]byte, error) { return c.enc.Marshal(v) }

// Decode decodes data into the value that v points to. It rejects a message whose decoded form
// would need far more memory than its encoded size.
func (c *Codec) Decode(data []byte, v any) error {
	if raw, ok := v.(*cbor.RawMessage); ok { // forwarded without decoding; the receiver checks it
		*raw = bytes.Clone(data)
		return nil
	}
	if err := c.shapes.check(data, reflect.TypeOf(v).Elem()); err != nil {
		return err
	}
	return c.dec.Unmarshal(data, v)
}
