package fsm

import (
	"reflect"
	"strconv"
	"sync"

	"consul.internal/model/capability"
)

// When a release adds a field to a command body, the field declares its capability level in a struct tag, such as `level:"2"`, and
// is not encoded while empty. Older servers ignore unknown fields, so sending them the new field would make their state diverge.

// NewestField returns the highest capability level of any field in the body of command type t.
func (f *FSM) NewestField(t Type) capability.Level { return f.trimmer.of(f.commands[t].body).level }

// Trim returns a copy of body without the fields whose capability level exceeds shared, the level that all servers support. It also
// returns the names of the cleared fields. If there is nothing to clear, it returns body itself.
func (f *FSM) Trim(body any, shared capability.Level) (trimmed any, left []string, err error) {
	v := reflect.ValueOf(body)
	f.trimmer.clear(v, shared, false, &left)
	if len(left) == 0 {
		return body, nil, nil
	}
	// Copy body by encoding and decoding it: it may be shared, so its fields must not be cleared.
	raw, err := f.codec.enc.Marshal(body)
	if err != nil {
		return nil, nil, err
	}
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	fresh := reflect.New(v.Type())
	if err := f.codec.dec.Unmarshal(raw, fresh.Interface()); err != nil {
		return nil, nil, err
	}
	left = nil
	f.trimmer.clear(fresh, shared, true, &left)
	return fresh.Interface(), left, nil
}

// trimmer finds and clears struct fields that have a level tag.
type trimmer struct{ plans sync.Map } // reflect.Type to *plan

// plan lists the fields of a type that have a capability level tag, directly or in a nested type.
type plan struct {
	level  capability.Level // highest capability level in the type or its nested types; at least capability.First
	fields []leveledField
}

// leveledField is a struct field that has a capability level tag, or whose type contains tagged fields.
type leveledField struct {
	index int
	name  string
	level capability.Level // from the field's own tag, ignoring nested types
}

func (t *trimmer) of(typ reflect.Type) *plan { return t.plan(typ, map[reflect.Type]bool{}) }

func (t *trimmer) plan(typ reflect.Type, above map[reflect.Type]bool) *plan {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Array {
		typ = typ.Elem()
	}
	if known, ok := t.plans.Load(typ); ok {
		return known.(*plan)
	}
	p := &plan{level: capability.First}
	if typ.Kind() != reflect.Struct || above[typ] {
		return p
	}
	above[typ] = true
	for i := range typ.NumField() {
		field := typ.Field(i)
		if !field.IsExported() {
			continue
		}
		own := uint64(capability.First)
		if tag, ok := field.Tag.Lookup("level"); ok {
			own, _ = strconv.ParseUint(tag, 10, 16) // a test verifies all tags
		}
		below := t.plan(field.Type, above)
		if capability.Level(own) > capability.First || below.level > capability.First {
			p.fields = append(p.fields, leveledField{i, field.Name, capability.Level(own)})
			p.level = max(p.level, capability.Level(own), below.level)
		}
	}
	delete(above, typ)
	if len(above) == 0 { // cache only the outermost type: with recursive types, a nested plan may be incomplete
		t.plans.Store(typ, p)
	}
	return p
}

// clear finds the non-zero fields of v whose capability level exceeds shared, and appends their names to *left. If empty is true,
// it also zeroes these fields.
func (t *trimmer) clear(v reflect.Value, shared capability.Level, empty bool, left *[]string) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			t.clear(v.Elem(), shared, empty, left)
		}
	case reflect.Slice, reflect.Array:
		if t.of(v.Type()).level <= shared {
			return
		}
		for i := range v.Len() {
			t.clear(v.Index(i), shared, empty, left)
		}
	case reflect.Struct:
		for _, f := range t.of(v.Type()).fields {
			field := v.Field(f.index)
			if f.level <= shared {
				t.clear(field, shared, empty, left)
				continue
			}
			if !field.IsZero() {
				*left = append(*left, f.name)
				if empty {
					field.SetZero()
				}
			}
		}
	}
}
