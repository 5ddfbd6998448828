// Package lenient decodes trees of maps and lists into structs, as leniently as Consul does.
package lenient

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
)

// Decoder fills structs from trees and collects errors. The zero value is ready for use.
type Decoder struct {
	wrong  []string // the first fault.MaxListed errors
	errors int
	fields map[reflect.Type]map[string]int // cached results of Fields
}

// Fail records an error.
func (d *Decoder) Fail(format string, args ...any) {
	d.errors++
	if d.errors <= fault.MaxListed {
		d.wrong = append(d.wrong, fmt.Sprintf(format, args...))
	}
}

// Err returns the errors in Consul's format.
func (d *Decoder) Err() error {
	if d.errors == 0 {
		return nil
	}
	slices.Sort(d.wrong)
	return fault.List(fault.Invalid, d.errors, d.wrong)
}

// FoldKey returns the same string for a key in CamelCase and in snake_case.
func FoldKey(key string) string { return strings.ToLower(strings.ReplaceAll(key, "_", "")) }

// Fields maps each field's folded name, and its alias tag if any, to the field's index in t.
func Fields(t reflect.Type) map[string]int {
	out := make(map[string]int, t.NumField())
	for i := range t.NumField() {
		out[FoldKey(t.Field(i).Name)] = i
		if other := t.Field(i).Tag.Get("alias"); other != "" {
			out[other] = i
		}
	}
	return out
}

// Into decodes v into the destination value. Like Consul, it accepts loosely typed input, such
// as a quoted number or a single item in place of a list.
func (d *Decoder) Into(to reflect.Value, v any, path string) {
	if v == nil {
		return
	}
	if l, ok := v.([]any); ok && len(l) == 1 && to.Kind() != reflect.Slice && to.Kind() != reflect.Interface {
		v = l[0] // an HCL block arrives as a one-element list
	}
	switch to.Type() {
	case reflect.TypeFor[time.Duration](), reflect.TypeFor[Duration]():
		d.duration(to, v, path)
		return
	case reflect.TypeFor[time.Time]():
		d.time(to, v, path)
		return
	case reflect.TypeFor[[]byte]():
		if s, ok := v.(string); ok {
			b, err := base64.StdEncoding.DecodeString(s)
			if err != nil {
				b = []byte(s)
			}
			to.SetBytes(b)
			return
		}
	}
	switch to.Kind() {
	case reflect.Pointer:
		p := reflect.New(to.Type().Elem())
		d.Into(p.Elem(), v, path)
		to.Set(p)
	case reflect.Struct:
		d.structure(to, v, path)
	case reflect.Map:
		d.mapping(to, v, path)
	case reflect.Slice:
		list, ok := v.([]any)
		if !ok {
			list = []any{v}
		}
		out := reflect.MakeSlice(to.Type(), len(list), len(list))
		for i, item := range list {
			d.Into(out.Index(i), item, fmt.Sprintf("%s[%d]", path, i))
		}
		to.Set(out)
	case reflect.Interface:
		if p := d.plain(v, path); p != nil {
			to.Set(reflect.ValueOf(p))
		}
	default:
		d.scalar(to, v, path)
	}
}

func (d *Decoder) structure(to reflect.Value, v any, path string) {
	tree, ok := v.(map[string]any)
	if !ok {
		d.Fail("'%s' expected a map, got '%s'", path, typeName(v))
		return
	}
	fields := d.fields[to.Type()]
	if fields == nil {
		fields = Fields(to.Type())
		if d.fields == nil {
			d.fields = map[reflect.Type]map[string]int{}
		}
		d.fields[to.Type()] = fields
	}
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		i, ok := fields[FoldKey(key)]
		if !ok {
			d.Fail("invalid config key %q%s", joinPath(path, key), d.hint(to.Type(), key))
			continue
		}
		d.Into(to.Field(i), tree[key], joinPath(path, to.Type().Field(i).Name))
	}
}

// hint returns an error suffix that suggests the field of t closest to an unknown key. It returns "" if no field is close, or if
// the error list is already full.
func (d *Decoder) hint(t reflect.Type, key string) string {
	if d.errors >= fault.MaxListed {
		return ""
	}
	near := hclconf.Nearest(FoldKey(key), slices.Sorted(maps.Keys(d.fields[t])))
	if near == "" {
		return ""
	}
	return fmt.Sprintf("; nearest valid key is %q", t.Field(d.fields[t][near]).Name)
}

func (d *Decoder) mapping(to reflect.Value, v any, path string) {
	tree, ok := v.(map[string]any)
	if !ok {
		d.Fail("'%s' expected a map, got '%s'", path, typeName(v))
		return
	}
	out := reflect.MakeMapWithSize(to.Type(), len(tree))
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		item := reflect.New(to.Type().Elem()).Elem()
		d.Into(item, tree[key], joinPath(path, key))
		out.SetMapIndex(reflect.ValueOf(key), item)
	}
	to.Set(out)
}

// maxPath limits the length of a key path in error messages, because the path is copied for every nested item.
const maxPath = 160

func joinPath(path, key string) string {
	if len(path) > maxPath {
		return path
	}
	if len(path)+len(key) > maxPath {
		key = key[:maxPath-len(path)] + "..."
	}
	if path == "" {
		return key
	}
	return path + "." + key
}

func (d *Decoder) duration(to reflect.Value, v any, path string) {
	s, ok := v.(string)
	if !ok {
		d.scalar(to, v, path)
		return
	}
	t, err := time.ParseDuration(s)
	if err != nil {
		d.Fail("error decoding '%s': %v", path, err)
		return
	}
	to.SetInt(int64(t))
}

func (d *Decoder) time(to reflect.Value, v any, path string) {
	s, _ := v.(string)
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		d.Fail("error decoding '%s': %v", path, err)
		return
	}
	to.Set(reflect.ValueOf(t))
}

func (d *Decoder) scalar(to reflect.Value, v any, path string) {
	text, ok := textOf(v)
	var err error
	switch {
	case !ok:
		d.Fail("'%s' expected type '%s', got '%s'", path, to.Type(), typeName(v))
		return
	case to.Kind() == reflect.String:
		to.SetString(text)
	case to.Kind() == reflect.Bool:
		var b bool
		b, err = strconv.ParseBool(text)
		to.SetBool(b)
	case to.CanInt():
		var n int64
		n, err = strconv.ParseInt(integerText(text), 10, to.Type().Bits())
		to.SetInt(n)
	case to.CanUint():
		var n uint64
		n, err = strconv.ParseUint(integerText(text), 10, to.Type().Bits())
		to.SetUint(n)
	case to.CanFloat():
		var f float64
		f, err = strconv.ParseFloat(text, to.Type().Bits())
		to.SetFloat(f)
	}
	if err != nil {
		d.Fail("cannot parse '%s' as %s: %v", path, to.Kind(), err)
	}
}

// integerText rewrites an integral value such as 5.0 or 1e3 as a plain integer. Other text is
// returned unchanged.
func integerText(text string) string {
	if f, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, ".eE") && f == float64(int64(f)) {
		return strconv.FormatInt(int64(f), 10)
	}
	return text
}

func textOf(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool, json.Number, int, int64, uint64, float64:
		return fmt.Sprint(v), true
	}
	return "", false
}

// plain converts a free-form value to types that all encodings support.
func (d *Decoder) plain(v any, path string) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, err := v.Float64()
		if err != nil {
			d.Fail("cannot parse '%s' as a number: %v", path, err)
			return nil
		}
		return f
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = d.plain(v[i], path)
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for k := range v {
			out[k] = d.plain(v[k], joinPath(path, k))
		}
		return out
	}
	return v
}

func typeName(v any) string {
	switch v.(type) {
	case map[string]any:
		return "map"
	case []any:
		return "list"
	case string:
		return "string"
	case bool:
		return "bool"
	}
	return "number"
}

// Duration is a time.Duration that is encoded in JSON as a string such as "15s". Fields of type
// time.Duration are encoded as nanoseconds instead, as in Consul.
type Duration time.Duration

func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(d).String()) }
