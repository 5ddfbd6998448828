package configs

import (
	"fmt"
	"reflect"
	"strings"

	"consul.internal/internal/hclconf"
)

// merger merges one configuration source into the result of the preceding sources.
type merger struct {
	set hclconf.Positions // the keys that the later source sets
	// listsFirst prepends the new source's list items instead of appending, as documented for flags.
	listsFirst bool
	// assigned, which may be nil, gets each value that replaces the earlier one.
	assigned func(key, value string)
}

// merge merges src into dst, both of which are a file struct or the same field of one. Scalars
// set in src override those in dst, maps and blocks are merged, and lists are concatenated.
func (m *merger) merge(path string, dst, src reflect.Value) {
	switch dst.Kind() {
	case reflect.Struct:
		for i := range dst.NumField() {
			f := dst.Type().Field(i)
			if !f.IsExported() {
				continue
			}
			key, _, _ := strings.Cut(f.Tag.Get("hcl"), ",")
			if path != "" && key != "" {
				key = path + "." + key
			} else if key == "" { // an inlined struct shares its parent's path
				key = path
			}
			if _, set := m.set[key]; set && f.Tag.Get("merge") == "replace" {
				dst.Field(i).SetZero()
			}
			m.merge(key, dst.Field(i), src.Field(i))
		}
	case reflect.Pointer:
		switch {
		case src.IsNil():
		case dst.IsNil() || dst.Elem().Kind() != reflect.Struct:
			m.assign(path, dst, src)
		default:
			joined := reflect.New(dst.Type().Elem()) // merge into a copy, leaving both original structs unmodified
			joined.Elem().Set(dst.Elem())
			m.merge(path, joined.Elem(), src.Elem())
			dst.Set(joined)
		}
	case reflect.Slice:
		switch {
		case src.Len() == 0:
		case m.listsFirst:
			out := reflect.MakeSlice(dst.Type(), 0, dst.Len()+src.Len())
			dst.Set(reflect.AppendSlice(reflect.AppendSlice(out, src), dst))
		default: // append in place to avoid quadratic copying with ten thousand service files
			dst.Set(reflect.AppendSlice(dst, src))
		}
	case reflect.Map:
		if src.Len() == 0 {
			return
		}
		out := reflect.MakeMapWithSize(dst.Type(), dst.Len()+src.Len())
		for _, from := range []reflect.Value{dst, src} {
			for _, k := range from.MapKeys() {
				out.SetMapIndex(k, from.MapIndex(k))
			}
		}
		dst.Set(out)
	default:
		if _, set := m.set[path]; set {
			m.assign(path, dst, src)
		}
	}
}

func (m *merger) assign(key string, dst, src reflect.Value) {
	dst.Set(src)
	if value := reflect.Indirect(src); m.assigned != nil && value.Kind() != reflect.Struct {
		m.assigned(key, fmt.Sprint(value))
	}
}
