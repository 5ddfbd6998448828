package configentry

import (
	"bytes"
	"encoding/json"
	"reflect"

	"consul.internal/internal/fault"
	"consul.internal/internal/lenient"
)

// DecodeJSON decodes one JSON object. Data after it is ignored.
func DecodeJSON(data []byte) (*Entry, error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	var tree map[string]any
	if err := dec.Decode(&tree); err != nil {
		return nil, err
	}
	return Decode(tree)
}

// Decode decodes an entry from a tree of maps and lists. Keys may be in CamelCase or
// snake_case. Unknown keys are errors.
func Decode(tree map[string]any) (*Entry, error) {
	raw, ok := tree["Kind"]
	if !ok {
		raw, ok = tree["kind"]
	}
	if !ok {
		return nil, fault.Newf(fault.Invalid, "Payload does not contain a kind/Kind key at the top level")
	}
	name, ok := raw.(string)
	if !ok {
		return nil, fault.Newf(fault.Invalid, "Kind value in payload is not a string")
	}
	k, ok := kinds()[name]
	if !ok {
		if enterpriseOnly(name) {
			return nil, fault.Newf(fault.Invalid, "%s is an enterprise-only feature: remove it from the config entry", name)
		}
		return nil, CheckKind(name)
	}
	e := &Entry{Kind: name}
	var d lenient.Decoder
	own := map[string]any{}
	var h struct {
		Kind, Name, Namespace, Partition string
		Meta                             map[string]string
		Hash, CreateIndex, ModifyIndex   uint64
	}
	common := lenient.Fields(reflect.TypeOf(h))
	rest := map[string]any{}
	for key, v := range tree {
		if _, ok := common[lenient.FoldKey(key)]; ok {
			rest[key] = v
		} else {
			own[key] = v
		}
	}
	d.Into(reflect.ValueOf(&h).Elem(), rest, "")
	d.Into(reflect.ValueOf(k.make(&e.Body)).Elem(), own, "")
	for what, v := range map[string]string{"namespace": h.Namespace, "partition": h.Partition} {
		if v != "" && v != "default" {
			d.Fail("Invalid %s %q: the only one is \"default\"", what, v)
		}
	}
	e.Name, e.Meta, e.Hash, e.CreateIndex, e.ModifyIndex = h.Name, h.Meta, h.Hash, h.CreateIndex, h.ModifyIndex
	return e, d.Err()
}
