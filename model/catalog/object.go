package catalog

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// member returns the value for key, which may be spelled in CamelCase or snake_case, or nil if
// there is none.
func (o Object) member(key string) any {
	if v, ok := o[key]; ok {
		return v
	}
	key = strings.ReplaceAll(key, "_", "")
	for k, v := range o {
		if strings.EqualFold(strings.ReplaceAll(k, "_", ""), key) {
			return v
		}
	}
	return nil
}

// Text returns the value for key as a string, or "" if the key is missing.
func (o Object) Text(key string) string {
	if v := o.member(key); v != nil {
		return fmt.Sprint(v)
	}
	return ""
}

// Int returns the value for key as an int, or 0 if it is missing or not a number. It accepts any
// numeric type, because HCL, JSON and CBOR decode numbers differently.
func (o Object) Int(key string) int {
	f, err := strconv.ParseFloat(o.Text(key), 64)
	if err != nil || !(math.Abs(f) < math.MaxInt) {
		return 0
	}
	return int(f)
}

// List returns the objects stored under key, whose value may be a single object or a list.
func (o Object) List(key string) []Object { return Objects(o.member(key)) }

// Child returns the first object stored under key, or nil.
func (o Object) Child(key string) Object {
	if list := o.List(key); len(list) > 0 {
		return list[0]
	}
	return nil
}

// Objects returns the objects in v, which may be a single object or a list.
func Objects(v any) (out []Object) {
	switch v := v.(type) {
	case map[string]any:
		return []Object{v}
	case []any:
		out = slices.Grow(out, len(v))
		for _, item := range v {
			out = append(out, Objects(item)...)
		}
	}
	return out
}
