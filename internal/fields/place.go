package fields

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Rule says what happens to an unknown field.
type Rule int

const (
	// Decoded leaves the field to the handler's decoder, which refuses it.
	Decoded Rule = iota
	// Warn accepts the field with a warning, unless it asks for a dry run.
	Warn
	// RefuseNear is like Warn, but refuses a name that is close to a known one, or that belongs to another level.
	RefuseNear
	// Refuse refuses the field. It passes if it is null, empty, 0 or false, unless its name is close to a known one.
	Refuse
	// RefuseZero is like Refuse, but 0 and false do not pass.
	RefuseZero
	// RefuseAll refuses the field whatever its value.
	RefuseAll
)

// Ignored is a field that real clients send, and that needs no effect, such as the index in a reply that is sent back.
type Ignored struct{ anyValue }

// Unused is a field that is accepted, but whose sender may expect an effect. It gets a warning unless it is empty.
type Unused struct{ anyValue }

// Default is a namespace, partition or peer. It must be empty or "default", since the write would act on the local object.
type Default struct{ anyValue }

// Tenancy has the fields with which clients select a namespace, partition or peer.
type Tenancy struct{ Namespace, Partition, PeerName Default }

// IsDefault reports whether the name of a namespace, partition or peer means the only one that exists.
func IsDefault(name string) bool { return name == "" || strings.EqualFold(name, "default") }

type anyValue struct{}

func (anyValue) UnmarshalJSON([]byte) error { return nil }

// Place describes an object in a body, or the objects in a list or map.
type Place struct {
	// Path leads from the top of the body to the object, such as "Service.Proxy.Upstreams[]" or "TaggedAddresses.*".
	Path   string
	Rule   Rule
	snake  bool
	fields []field
}

type field struct {
	name, folded string
	typ          reflect.Type
	inner        *Place // nil unless the value has objects with known fields
	keyed        bool   // the value is a map of such objects
}

// Of describes a body of type T.
func Of[T any](rule Rule) *Place { return newPlace(reflect.TypeFor[T](), Place{Rule: rule}) }

// Places returns p and all places inside it.
func (p *Place) Places() []*Place {
	all := []*Place{p}
	for _, f := range p.fields {
		if f.inner != nil {
			all = append(all, f.inner.Places()...)
		}
	}
	return all
}

// Empty reports whether p has no fields.
func (p *Place) Empty() bool { return len(p.fields) == 0 }

// newPlace completes p with the fields of t, which is a struct or a container of structs.
func newPlace(t reflect.Type, p Place) *Place {
	t, containers := element(t)
	p.Path += containers
	// As in encoding/json, a field hides those of the same name in embedded structs.
	for level := []reflect.Type{t}; len(level) > 0; level = level[1:] {
		for f := range level[0].Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if inner, _ := element(f.Type); f.Anonymous && name == "" && inner.Kind() == reflect.Struct {
				level = append(level, inner)
			} else if name = cmp.Or(name, f.Name); name != "-" && f.IsExported() && p.find(name) == nil {
				p.fields = append(p.fields, p.newField(name, f))
			}
		}
	}
	return &p
}

func (p *Place) newField(name string, f reflect.StructField) field {
	out := field{name: name, folded: fold(name), typ: f.Type}
	t, containers := element(f.Type)
	if t.Kind() != reflect.Struct || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return out
	}
	inner := Place{Path: join(p.Path, name), Rule: p.Rule, snake: p.snake || f.Tag.Get("keys") == "snake"}
	switch f.Tag.Get("unknown") {
	case "warn":
		inner.Rule = Warn
	case "refuse":
		inner.Rule = Refuse
	}
	out.inner, out.keyed = newPlace(f.Type, inner), strings.HasPrefix(containers, ".*")
	return out
}

// element returns what the pointers, lists and maps of t contain, and writes the lists and maps as in Place.Path.
func element(t reflect.Type) (_ reflect.Type, containers string) {
	for ; ; t = t.Elem() {
		switch t.Kind() {
		case reflect.Slice:
			containers += "[]"
		case reflect.Map:
			containers += ".*"
		case reflect.Pointer:
		default:
			return t, containers
		}
	}
}

// find returns the field that a key names, or nil.
func (p *Place) find(key string) *field {
	if p.snake || p.Rule == Decoded {
		key = strings.ReplaceAll(key, "_", "")
	}
	if i := slices.IndexFunc(p.fields, func(f field) bool { return strings.EqualFold(f.name, key) }); i >= 0 {
		return &p.fields[i]
	}
	return nil
}

// obeyed reports whether the handler reads the field.
func (f *field) obeyed() bool {
	return f.typ != reflect.TypeFor[Ignored]() && f.typ != reflect.TypeFor[Unused]() && f.typ != reflect.TypeFor[Default]()
}

func join(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }
