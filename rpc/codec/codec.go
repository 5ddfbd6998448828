// Package codec encodes the messages between agents in CBOR (RFC 8949). Before it
// decodes a message, it estimates how much memory that would take.
package codec

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"strconv"

	"github.com/fxamacker/cbor/v2"
)

// MaxMessage is the maximum size of a request in bytes, and of any one message on the wire. A larger reply takes several messages.
const MaxMessage = 8 << 20

// divisor is set by the linker for the test of the sizes, which then meets the limits on replies with little data.
var divisor string

// Lowered returns a limit on replies as it applies in this build.
func Lowered(limit int) int {
	if divisor == "" {
		return limit
	}
	by, _ := strconv.Atoi(divisor) // anything else than a number lowers nothing
	return limit / max(by, 1)
}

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
	enc    cbor.UserBufferEncMode
	dec    cbor.DecMode
	shapes shapes
}

// New returns a Codec that enforces this package's decoding limits.
func New() (*Codec, error) {
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.UserBufferEncMode()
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

// Items is a list whose items can be encoded one by one.
type Items interface {
	Len() int
	At(i int) any
}

// EncodeItems returns the encoding of an array. The array begins with the item at first, and ends with the one that reaches size
// bytes. next is the index of the first item that it lacks.
func (c *Codec) EncodeItems(items Items, first, size int) (encoded []byte, next int, err error) {
	const longArray = majorArray<<5 | 26 // the length follows in four bytes
	b := bytes.NewBuffer(append(make([]byte, 0, size+size/8), longArray, 0, 0, 0, 0))
	for next = first; next < items.Len() && (next == first || b.Len() < size) && err == nil; next++ {
		err = c.enc.MarshalToBuffer(items.At(next), b)
	}
	binary.BigEndian.PutUint32(b.Bytes()[1:], uint32(next-first))
	return b.Bytes(), next, err
}

// Decode decodes data into the value that v points to. It rejects a message whose decoded form
// would need far more memory than its encoded size.
func (c *Codec) Decode(data []byte, v any) error { return c.DecodeWithin(data, v, nil) }

// DecodeWithin is like Decode. It first passes the estimated size of the decoded form to admit, which may be nil, and stops if that
// returns an error.
func (c *Codec) DecodeWithin(data []byte, v any, admit func(bytes int) error) error {
	if raw, ok := v.(*cbor.RawMessage); ok { // forwarded without decoding; the receiver checks it
		*raw = bytes.Clone(data)
		return nil
	}
	cost, err := c.shapes.check(data, reflect.TypeOf(v).Elem())
	if err == nil && admit != nil {
		err = admit(int(min(cost+uint64(len(data)), math.MaxInt/4))) // the texts take about their encoded size
	}
	if err != nil {
		return err
	}
	return c.dec.Unmarshal(data, v)
}
