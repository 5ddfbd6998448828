package idtoken

import (
	"maps"
	"reflect"
	"strconv"
	"strings"
)

// loosen returns a copy of a configuration in which each value has the form of its field. Consul accepts a string for a list, a list
// of objects for an object, and a string for a boolean, and files that come from HCL or Terraform have those.
func loosen(in map[string]any) map[string]any {
	out := maps.Clone(in)
	for key, value := range in {
		field, known := reflect.TypeFor[Config]().FieldByNameFunc(func(name string) bool { return strings.EqualFold(name, key) })
		if !known {
			continue
		}
		if fitting, ok := fit(value, field.Type); ok {
			out[key] = fitting
		}
	}
	return out
}

// fit converts a value that is in a loose form for the type t.
func fit(value any, t reflect.Type) (_ any, ok bool) {
	switch value := value.(type) {
	case string:
		if t == reflect.TypeFor[bool]() || t == reflect.TypeFor[*bool]() {
			b, err := strconv.ParseBool(value)
			return b, err == nil
		}
		return []string{value}, t.Kind() == reflect.Slice
	case []any:
		joined := map[string]any{}
		for _, item := range value {
			object, ok := item.(map[string]any)
			if !ok {
				return nil, false
			}
			maps.Copy(joined, object)
		}
		return joined, t.Kind() == reflect.Map
	}
	return nil, false
}
