package hclconf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
)

// DecodeBody decodes a JSON request body into a pointer to a struct, using the same `hcl` tags
// as Decode. It differs from Decode as follows:
//
//   - Errors identify a field by its path as written, without a line number.
//   - A duration may be a number of nanoseconds.
//   - A null in a map sets the key to the zero value.
//   - A repeated field is an error, but two aliases of a field (old clients send both ID and
//     CheckID) may be set if they agree or one is empty.
//   - A field tagged `absent:"..."` must be "" or "default".
//
// It returns the first error in the body, io.EOF if the body is empty, or io.ErrUnexpectedEOF
// if it is truncated.
func DecodeBody(body []byte, into any) error {
	if len(bytes.TrimSpace(body)) == 0 {
		return io.EOF
	}
	if err := CheckDepth(body); err != nil {
		return err
	}
	var whole json.RawMessage
	if err := json.Unmarshal(body, &whole); err != nil {
		if s, ok := errors.AsType[*json.SyntaxError](err); ok {
			if strings.HasPrefix(s.Error(), "unexpected end") {
				return io.ErrUnexpectedEOF
			}
			return fmt.Errorf("%w at byte %d", err, s.Offset)
		}
		return err
	}
	switch bytes.TrimSpace(body)[0] {
	case '{':
	case '[':
		return errors.New("expected a JSON object, found a list")
	default:
		return errors.New("expected a JSON object, found a single value")
	}
	root, err := parseJSON("", bytes.ToValidUTF8(body, []byte("\uFFFD")), &collector{flat: true})
	if err != nil {
		return err
	}
	to := reflect.ValueOf(into).Elem()
	d := &decoder{
		opts: Options{Loose: true}, errs: &collector{}, found: Positions{}, root: to.Type(), types: map[reflect.Type][]field{}, body: true,
	}
	d.structure("", root, to)
	if first, ok := errors.AsType[Errors](d.errs.err()); ok {
		return errors.New(first[0].Msg)
	}
	return nil
}

// synonym handles two keys, old and f, that set the same struct field, and reports whether f should overwrite old. Repeating the
// same key is an error. Two different aliases are an error only if both are non-empty and their values differ.
func (d *decoder) synonym(full string, m *field, f, old Field) bool {
	name := func(key string) string {
		for _, n := range m.names {
			if plain(n) == plain(key) {
				return n
			}
		}
		return key
	}
	switch {
	case name(f.Key) == name(old.Key):
		d.errs.add(f.KeyRange, "field %q is given twice", full)
	case f.Value.empty():
		return false
	case old.Value.empty() || reflect.DeepEqual(f.Value.Any(), old.Value.Any()):
		return true
	default:
		where := strings.TrimSuffix(strings.TrimSuffix(full, f.Key), ".")
		if where != "" {
			where += ": "
		}
		d.errs.add(f.KeyRange, "%s%s and %s name the same thing, but are %s and %s",
			where, old.Key, f.Key, bodyValue(old.Value), bodyValue(f.Value))
	}
	return false
}

// empty reports whether n is null, "" or an empty list.
func (n *Node) empty() bool {
	return n.Kind == Null || (n.Kind == String && n.Text == "") || (n.Kind == List && len(n.Items) == 0)
}

// json returns the value as encoding/json decodes it: each number is a float64.
func (n *Node) json() any {
	switch n.Kind {
	case Number:
		f, err := strconv.ParseFloat(n.Text, 64)
		if err != nil {
			return n.Text // out of range for a float64
		}
		return f
	case List:
		out := make([]any, len(n.Items))
		for i, item := range n.Items {
			out[i] = item.json()
		}
		return out
	case Object:
		out := make(map[string]any, len(n.Fields))
		for _, f := range n.Fields {
			out[f.Key] = f.Value.json()
		}
		return out
	}
	return n.Any()
}

// bodyWord describes the expected type in a DecodeBody error.
func bodyWord(want string) string {
	switch {
	case want == "int":
		return "a whole number"
	case want == "number":
		return "a number"
	case want == "string":
		return "a text"
	case want == "bool":
		return "true or false"
	case want == "duration":
		return `a duration such as "10s" or a whole number of nanoseconds`
	case strings.HasPrefix(want, "list"):
		return "a list"
	}
	return "an object"
}

// bodyValue describes the actual value in a DecodeBody error.
func bodyValue(n *Node) string {
	switch n.Kind {
	case Bool:
		return strconv.FormatBool(n.Bool)
	case Number:
		return "the number " + n.Text
	case String:
		text := n.Text
		if len(text) > 40 {
			text = text[:40] + "..."
		}
		return "the text " + strconv.Quote(text)
	case List:
		return "a list"
	case Object:
		return "an object"
	}
	return "null"
}

// CheckDepth returns an error for JSON that is nested too deeply for the parsers of
// this package.
func CheckDepth(text []byte) error {
	if depth(text) > maxDepth {
		return fmt.Errorf("the JSON is nested deeper than %d levels", maxDepth)
	}
	return nil
}

// depth returns the nesting depth of a JSON text.
func depth(data []byte) int {
	deepest, level, quoted := 0, 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{', c == '[':
			level++
			deepest = max(deepest, level)
		case c == '}', c == ']':
			level--
		}
	}
	return deepest
}
