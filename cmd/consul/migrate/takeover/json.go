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

// jsonValue converts n to a value for the JSON encoder. Unlike n.Any, it keeps 1.0 distinct from 1 and preserves key order. The
// order decides which value wins when a key appears in two spellings.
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
