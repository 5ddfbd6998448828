package kv

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
)

// knownFields are the fields of an entry, and those that Consul's exports and /v1/kv add.
var knownFields = []string{"key", "flags", "value", "namespace", "partition", "lockindex", "createindex", "modifyindex", "session"}

// parseExport returns the entries of an export, with prefix added to their keys. Errors and warnings
// name the line and the key.
func parseExport(name string, src []byte, prefix string, warn func(string)) ([]entry, error) {
	text, err := hclconf.Text(name, src)
	if err != nil {
		return nil, err
	}
	var list []entry
	if !bytes.Contains(text, []byte("[")) { // the input is clearly not an export, so omit the error position
		return nil, json.Unmarshal(text, &list)
	}
	if err := hclconf.CheckJSON(name, text); err != nil {
		return nil, err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	if first, _ := dec.Token(); first != json.Delim('[') { // cannot fail: CheckJSON has validated the text
		return nil, fmt.Errorf(`%s is not a list: write [{"key": "KEY", "value": "BASE64"}]`, name)
	}
	for line, counted := 1, 0; dec.More(); {
		var raw json.RawMessage
		if err := dec.Decode(&raw); err != nil {
			return nil, err
		}
		start := int(dec.InputOffset()) - len(raw)
		line += bytes.Count(text[counted:start], []byte("\n"))
		counted = start
		e, ignored, err := parseEntry(raw)
		if err == nil && prefix+e.Key == "" {
			err = errors.New(`the entry has no "key"`)
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: key %q: %w. Nothing was imported", name, line, e.Key, err)
		}
		for _, field := range ignored {
			warn(fmt.Sprintf("%s:%d: key %q: the field %q has no effect", name, line, e.Key, field))
		}
		e.Key = prefix + e.Key
		list = append(list, e)
	}
	return list, nil
}

// parseEntry decodes one entry and also returns the names of its unknown fields. If "key" or "value" is missing, an unknown field
// is an error, because it is probably a misspelling of the missing field.
func parseEntry(raw json.RawMessage) (e entry, unknown []string, err error) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil {
		return e, nil, errors.New(`the entry is not an object: write {"key": "KEY", "value": "BASE64"}`)
	}
	err = json.Unmarshal(raw, &e)
	if _, ok := errors.AsType[base64.CorruptInputError](err); ok {
		return e, nil, fmt.Errorf("the value is not base64 (%w): encode it, as \"consul kv export\" does", err)
	}
	if err != nil {
		return e, nil, fmt.Errorf(`"key" must be a string, "flags" a number from 0 up, and "value" a string in base64 (%w)`, err)
	}
	has := map[string]bool{}
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		has[strings.ToLower(field)] = true
		if !slices.Contains(knownFields, strings.ToLower(field)) {
			unknown = append(unknown, field)
		}
	}
	if len(unknown) > 0 && !(has["key"] && has["value"]) {
		return e, nil, fmt.Errorf(`unknown field %q; the fields are "key", "flags" and "value"`, unknown[0])
	}
	return e, unknown, nil
}
