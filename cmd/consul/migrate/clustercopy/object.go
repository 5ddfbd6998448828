package clustercopy

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"consul.internal/model/configentry"
)

// object is an entry in generic JSON form, so that unknown fields are either copied or rejected by
// the destination, never silently dropped.
type object map[string]any

func (o object) text(field string) string {
	s, _ := o[field].(string)
	return s
}

func (o object) number(field string) uint64 {
	n, _ := o[field].(json.Number)
	value, _ := strconv.ParseUint(string(n), 10, 64) // 0 if it is missing
	return value
}

func (o object) child(field string) object {
	m, _ := o[field].(map[string]any)
	return m
}

func (o object) children(field string) (out []object) {
	list, _ := o[field].([]any)
	for _, item := range list {
		if m, ok := item.(map[string]any); ok {
			out = append(out, m)
		}
	}
	return out
}

// strip removes the given fields and any server-assigned fields from o, and returns o.
func (o object) strip(fields ...string) object {
	for _, f := range append(fields, "CreateIndex", "ModifyIndex", "Hash") {
		delete(o, f)
	}
	for _, f := range []string{"Namespace", "Partition"} {
		if o.text(f) == "default" {
			delete(o, f)
		}
	}
	return o
}

// differing returns the sorted names of the fields whose values differ between the two objects.
func (o object) differing(other object) (out []string) {
	both := object{}
	maps.Copy(both, o)
	maps.Copy(both, other)
	// In a traffic policy, an empty field disables a default, while a missing field keeps it.
	policy := both.text("Kind") == configentry.KindTrafficPolicy
	for _, f := range slices.Sorted(maps.Keys(both)) {
		if canonical(f, o[f]) != canonical(f, other[f]) || (policy && (o[f] == nil) != (other[f] == nil)) {
			out = append(out, f)
		}
	}
	return out
}

// canonical encodes a field's value in normalized form, so that equivalent values compare equal.
func canonical(field string, v any) string {
	text, _ := json.Marshal(withoutZeros(field, v)) // cannot fail: v was decoded from JSON
	return string(text)
}

// withoutZeros recursively removes zero-valued fields, because versions differ in which ones they
// omit. It keeps the keys of user-defined maps such as Meta, where empty differs from absent.
func withoutZeros(field string, v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		keep := slices.Contains([]string{"Meta", "NodeMeta", "ServiceMeta", "Subsets", "Config"}, field)
		for k, item := range v {
			if item = withoutZeros(k, item); item != nil || keep {
				out[k] = item
			}
		}
		if len(out) == 0 {
			return nil
		}
		return out
	case []any:
		if len(v) == 0 {
			return nil
		}
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = withoutZeros("", item)
		}
		return out
	}
	if v == "" || v == false || v == json.Number("0") || v == "0s" {
		return nil
	}
	return v
}
