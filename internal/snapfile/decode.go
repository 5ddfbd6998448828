package snapfile

import (
	"os"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// typeHeader is the kind under which Decode reports the snapshot's Meta.
const typeHeader = "SnapshotHeader"

// Decode verifies f as Inspect does and passes its contents to visit as values suitable for
// encoding/json: first the Meta, then each record with its type name.
func Decode(f *os.File, visit func(kind string, data any) error) error {
	meta, state, done, err := read(f)
	if err != nil {
		return err
	}
	defer func() { _ = done() }() // only closes a temporary file
	opts := cbor.DecOptions{DefaultMapType: reflect.TypeFor[map[string]any]()}
	mode, err := opts.DecMode()
	if err != nil {
		return err
	}
	if err := visit(typeHeader, meta); err != nil {
		return err
	}
	_, err = Records(state, func(r Record) error {
		var data any
		if err := mode.Unmarshal(r.Raw, &data); err != nil {
			return damaged("a record of type %s in the snapshot cannot be decoded: %w", recordType(r.Table), err)
		}
		return visit(recordType(r.Table), data)
	})
	return err
}
