// Package generic declares kinds of stored objects that need no kind-specific server code.
//
// All kinds share one table, one raft log command, two RPCs and one implementation of the HTTP resource. The following features
// iterate over Kinds, and so cover a new kind automatically: replication, promotion, the files of unreplicated changes, the
// history, partial restores and migration.
package generic

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
)

// These limits let all objects of a kind fit into one reply.
const (
	MaxObjects = 10_000
	MaxValue   = 4 << 10 // bytes of JSON
	MaxBytes   = 4 << 20 // total bytes of all names and values of a kind
)

// Kind declares a kind of object.
type Kind struct {
	// Name is a lower-case plural, such as "notes". It names the HTTP resource below /v1, and is the argument of the -only flag. It
	// is stored with each object, so it must never change.
	Name string
	// Level is the capability level of the release that introduces the kind. Writes are refused until all servers that would store
	// the object support this level.
	Level capability.Level
	// Local keeps each object in the datacenter where it was written. Otherwise the primary datacenter stores the objects, and all
	// other datacenters replicate them.
	Local bool
	// Rights is the ACL resource that guards the objects. It must be acl.Operator or acl.ACL, because the tokens for replication
	// and promotion have those permissions.
	Rights acl.Resource
	// Secret requires write permission for reading the objects.
	Secret bool
	// Managed objects are written only by dedicated operations. They have no PUT or DELETE endpoint, and cannot be restored
	// individually or migrated.
	Managed bool
	// New returns a pointer to an empty value.
	New func() Value
}

// Value is the content of an object. It is stored as JSON, so never rename a field.
type Value interface {
	// Validate returns an error that identifies the invalid field. It may normalize the value.
	Validate() error
}

// Object is a stored value of any kind. It is immutable.
type Object struct {
	Kind                     string           `cbor:"Kind" json:"-"`
	Level                    capability.Level `cbor:"Level" json:"-"` // copy of Kind.Level, because the store has no list of kinds
	Name                     string
	Value                    json.RawMessage
	CreateIndex, ModifyIndex uint64
}

// Path returns the path of the kind's HTTP resource.
func (k Kind) Path() string { return "/v1/" + k.Name }

// ReadAccess returns the access level on k.Rights that is needed to read an object.
func (k Kind) ReadAccess() acl.Access {
	if k.Secret {
		return acl.Write
	}
	return acl.Read
}

var nameForm = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,127}$`)

// CheckName returns an error if name is not a valid object name.
func (k Kind) CheckName(name string) error {
	if nameForm.MatchString(name) {
		return nil
	}
	return fault.Newf(fault.Invalid, `%s: the name %.140q is not valid: use up to 128 lower-case letters, digits, ".", "_" and "-", `+
		"and begin with a letter or a digit", k.Name, name)
}

// Parse validates a name and a JSON value and returns the Object. It normalizes the JSON, so that equal values have identical
// bytes.
func (k Kind) Parse(name string, text []byte) (*Object, error) {
	if err := k.CheckName(name); err != nil {
		return nil, err
	}
	value, err := k.normalize(text)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "%s: the value of %s is not valid: %w", k.Name, name, err)
	}
	if len(value) > MaxValue {
		return nil, fault.Newf(fault.Invalid, "%s: the value of %s has %d bytes, and the limit is %d", k.Name, name, len(value), MaxValue)
	}
	return &Object{Kind: k.Name, Level: k.Level, Name: name, Value: value}, nil
}

func (k Kind) normalize(text []byte) ([]byte, error) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return nil, errors.New("give a JSON object")
	}
	value, dec := k.New(), json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(value); err != nil {
		return nil, err
	}
	if _, err := dec.Token(); err != io.EOF {
		return nil, errors.New("there is text after the JSON object")
	}
	if err := value.Validate(); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false) // the escapes would count towards MaxValue
	err := enc.Encode(value)
	return bytes.TrimSpace(out.Bytes()), err
}

// CheckRoom returns an error if writing next would exceed MaxObjects or MaxBytes. The stored argument lists the existing objects of
// the same kind.
func CheckRoom(stored []*Object, next *Object) error {
	count, size := 1, len(next.Name)+len(next.Value)
	for _, o := range stored {
		if o.Name != next.Name {
			count, size = count+1, size+len(o.Name)+len(o.Value)
		}
	}
	if count > MaxObjects || size > MaxBytes {
		return fault.Newf(fault.Invalid, "%s: there would be %d objects of %d bytes, and the limits are %d and %d; delete some first",
			next.Kind, count, size, MaxObjects, MaxBytes)
	}
	return nil
}
