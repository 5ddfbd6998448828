package fsm

import (
	"reflect"
	"strconv"
	"sync"

	"consul.internal/model/capability"
)

// When a release adds a field to a command body, the field declares its level in a struct tag, such
// as `level:"2"`, and is not encoded while empty. Older servers ignore unknown fields, so sending
// them such a field would make their state diverge.

// NewestField returns the highest level of any field in the body of command type t.
func (f *FSM) NewestField(t Type) capability.Level { return f.trimmer.of(f.commands[t].body).level }

// Trim returns a copy of body with the fields above the shared level cleared, and the names of the
// cleared fields. If no such field is set, it returns body itself.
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

// plan lists a type's level-tagged fields.
type plan struct {
	level  capability.Level // highest level in the type, including nested types; at least capability.First
	fields []leveledField
}

// leveledField is a field with a level, or one whose type has such fields.
type leveledField struct {
	index int
	name  string
	level capability.Level // the field's own level, ignoring nested types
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
	if len(above) == 0 { // otherwise the plan of a recursive type may be incomplete
		t.plans.Store(typ, p)
	}
	return p
}

// clear finds the non-zero fields of v above the shared level and appends their names to *left. If
// empty is true, it also zeroes them.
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
