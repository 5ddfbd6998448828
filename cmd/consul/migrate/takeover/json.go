package takeover

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"consul.internal/internal/hclconf"
)

// indented returns v as the text of a JSON file.
func indented(v any) ([]byte, error) {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	err := enc.Encode(v)
	return text.Bytes(), err
}

// jsonValue returns n for the JSON encoder. Unlike n.Any it keeps the order of keys, which decides
// between two spellings of one key, and keeps a fraction apart from an integer.
func jsonValue(n *hclconf.Node) any {
	switch n.Kind {
	case hclconf.Object:
		return jsonObject(n.Fields)
	case hclconf.List:
		items := make([]any, len(n.Items))
		for i, item := range n.Items {
			items[i] = jsonValue(item)
		}
		return items
	}
	if f, ok := n.Any().(float64); ok {
		text := strconv.FormatFloat(f, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return json.Number(text)
	}
	return n.Any()
}

// jsonObject is an object whose keys keep their order.
type jsonObject []hclconf.Field

// MarshalJSON implements json.Marshaler.
func (o jsonObject) MarshalJSON() ([]byte, error) {
	var members [][]byte
	for _, f := range o {
		key, err := indented(f.Key)
		if err != nil {
			return nil, err
		}
		value, err := indented(jsonValue(f.Value))
		if err != nil {
			return nil, err
		}
		members = append(members, append(append(key, ':'), value...))
	}
	return append(append([]byte("{"), bytes.Join(members, []byte(","))...), '}'), nil
}
