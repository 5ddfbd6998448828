package snapfile

import (
	"os"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// typeHeader is the kind under which Decode reports the snapshot's Meta.
const typeHeader = "SnapshotHeader"

// maxNesting limits the CBOR nesting depth of a record. It is higher than the limit that servers enforce.
const maxNesting = 128

// Decode verifies f as Inspect does and passes its contents to visit as values suitable for encoding/json: first the Meta, then
// each record with its type name. readers holds optional custom decoders, keyed by table name.
func Decode(f *os.File, readers map[string]func(Record) (any, error), visit func(kind string, data any) error) error {
	meta, state, done, err := read(f)
	if err != nil {
		return err
	}
	defer func() { _ = done() }() // only closes a temporary file
	if err := visit(typeHeader, meta); err != nil {
		return err
	}
	_, err = Records(state, func(r Record) error {
		var data any
		var err error
		if read := readers[r.Table]; read != nil {
			data, err = read(r)
		} else {
			err = r.Decode(&data)
		}
		if err != nil {
			return err
		}
		return visit(recordType(r.Table), data)
	})
	return err
}

// Decode decodes the record's row into v, using CBOR options that match the servers'.
func (r Record) Decode(v any) error {
	mode, err := cbor.DecOptions{
		UTF8: cbor.UTF8DecodeInvalid, DefaultMapType: reflect.TypeFor[map[string]any](), MaxNestedLevels: maxNesting,
	}.DecMode()
	if err == nil {
		err = mode.Unmarshal(r.Raw, v)
	}
	if err != nil {
		return damaged("a record of type %s in the snapshot cannot be decoded: %w", recordType(r.Table), err)
	}
	return nil
}
