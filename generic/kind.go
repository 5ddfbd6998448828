// Package generic declares the kinds of objects that need no code of their own in the servers.
//
// One table, one log command, two calls and one HTTP resource serve all of them. Replication, promotion, the files of unreplicated
// changes, the history, a partial restore and a migration loop over Kinds.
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
	MaxBytes   = 4 << 20 // of all names and values
)

// Kind declares a kind of object.
type Kind struct {
	// Name is a plural in lower case, such as "notes". It is the HTTP resource below /v1, and the argument of -only. It is stored.
	Name string
	// Level is that of the release which brings the kind. No object is written before all servers that would hold it have that level.
	Level capability.Level
	// Local keeps the objects in their datacenter. Otherwise the primary stores them, and all others copy them.
	Local bool
	// Rights is acl.Operator or acl.ACL, because the tokens that replicate and promote have these.
	Rights acl.Resource
	// Secret makes a read need the right to write.
	Secret bool
	// New returns a pointer to an empty value.
	New func() Value
}

// Value is the content of an object. It is stored as JSON, so never rename a field.
type Value interface {
	// Validate returns an error that names the wrong field. It may normalize the value.
	Validate() error
}

// Object is a stored value of any kind. It is immutable.
type Object struct {
	Kind                     string           `cbor:"Kind" json:"-"`
	Level                    capability.Level `cbor:"Level" json:"-"` // of its kind; the store does not know the kinds
	Name                     string
	Value                    json.RawMessage
	CreateIndex, ModifyIndex uint64
}

// Path returns the path of the kind's HTTP resource.
func (k Kind) Path() string { return "/v1/" + k.Name }

// ReadAccess returns the access to Rights that a read needs.
func (k Kind) ReadAccess() acl.Access {
	if k.Secret {
		return acl.Write
	}
	return acl.Read
}

var nameForm = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,127}$`)

// CheckName returns an error unless an object can have the name.
func (k Kind) CheckName(name string) error {
	if nameForm.MatchString(name) {
		return nil
	}
	return fault.Newf(fault.Invalid, `%s: the name %.140q is not valid: use up to 128 lower-case letters, digits, ".", "_" and "-", `+
		"and begin with a letter or a digit", k.Name, name)
}

// Parse validates a name and the JSON of a value. Equal values get the same bytes.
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

// CheckRoom returns an error if the write of next would exceed a limit of its kind, which has the stored objects.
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
