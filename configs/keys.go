package configs

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
)

// Key describes one configuration key for documentation and messages.
type Key struct {
	Name    string   // full name, such as "ports.http"; keys of list items are "services[].name"
	Other   []string // aliases for the last component of Name
	Type    string   // "string", "duration", "list of object", ...
	Default string   // in HCL syntax; "" if there is no default
	Doc     string   // one-line description
	Ignored bool     // the key is accepted but changes nothing; Doc says why
	Reload  bool     // changes take effect without a restart
	Built   bool     // the key is implemented
	Part    string   // if not Built, the feature the key belongs to, or "never" if none is planned
}

// Keys returns all configuration keys, sorted by name.
func Keys() []Key {
	var out []Key
	defaults := reflect.ValueOf(defaultFile())
	walkKeys("", defaults.Type(), defaults, Key{Built: true}, &out)
	slices.SortFunc(out, func(a, b Key) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// walkKeys appends the keys of struct type t to out. Defaults are taken from v, which may be
// the zero Value.
func walkKeys(path string, t reflect.Type, v reflect.Value, outer Key, out *[]Key) {
	for _, sf := range hclconf.Fields(t) {
		names := strings.Split(sf.Tag.Get("hcl"), ",")
		if names[0] == "" {
			continue
		}
		k := Key{
			Name: path + names[0], Other: names[1:], Type: hclconf.TypeName(sf.Type), Doc: sf.Tag.Get("doc"),
			Reload: (outer.Reload && sf.Tag.Get("reload") != "no") || sf.Tag.Get("reload") == "yes", Built: outer.Built, Part: outer.Part,
		}
		if why := sf.Tag.Get("ignored"); why != "" {
			k.Ignored, k.Doc = true, "no effect: "+why
		}
		if later := sf.Tag.Get("later"); later != "" {
			k.Built, k.Part = false, later
		}
		if r := sf.Tag.Get("removed"); r != "" {
			continue
		}
		var fv reflect.Value
		if v.IsValid() {
			fv = v.FieldByIndex(sf.Index)
			if fv.Kind() == reflect.Pointer {
				fv = fv.Elem()
			}
		}
		inner, suffix := sf.Type, "."
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Slice || inner.Kind() == reflect.Map {
			if inner.Elem().Kind() == reflect.Struct {
				inner, fv = inner.Elem(), reflect.Value{}
				suffix = "[]."
				if sf.Type.Kind() == reflect.Map {
					suffix = ".*."
				}
			}
		}
		isBlock := inner.Kind() == reflect.Struct && inner != reflect.TypeFor[hclconf.Range]()
		if !isBlock && fv.IsValid() {
			k.Default = written(fv)
		}
		*out = append(*out, k)
		if isBlock && names[0] != "sidecar_service" { // sidecar_service repeats the service keys recursively
			walkKeys(k.Name+suffix, inner, fv, k, out)
		}
	}
}

// written formats a default value as it would appear in a configuration file.
func written(v reflect.Value) string {
	switch {
	case v.Kind() == reflect.String && v.String() == "":
		return ""
	case v.Kind() == reflect.String:
		return fmt.Sprintf("%q", v.String())
	case hclconf.TypeName(v.Type()) == "duration":
		return fmt.Sprintf("%q", fmt.Sprint(v.Interface()))
	case v.Kind() == reflect.Slice || v.Kind() == reflect.Map:
		return ""
	}
	return fmt.Sprint(v.Interface())
}
