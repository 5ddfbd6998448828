package acl

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
	"consul.internal/internal/warning"
)

// jsonComma matches a JSON string, or a comma before a closing bracket.
var jsonComma = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|,\s*[}\]]`)

// lenient parses the undocumented rule syntax that Consul accepts: keys and access levels in any case, several rules for one name,
// trailing commas in JSON, and unknown keys. Unknown keys have no effect. All namespace and partition blocks, even for "default",
// count as unknown keys, because Consul's community edition ignores them.
type lenient struct {
	opts     hclconf.Options
	parts    []*Rules
	warnings warning.List
}

func parseLenient(text string) (*Rules, error) {
	if strings.HasPrefix(strings.TrimLeft(text, "\ufeff \t\r\n"), "{") {
		text = jsonComma.ReplaceAllStringFunc(text, func(match string) string {
			if match[0] == ',' {
				return " " + match[1:]
			}
			return match
		})
	}
	tree, err := hclconf.Parse("rules", []byte(text))
	if err != nil {
		return nil, err
	}
	var known []string
	for _, f := range hclconf.Fields(reflect.TypeFor[document]()) {
		known = append(known, f.Tag.Get("hcl"))
	}
	l := &lenient{opts: hclconf.Options{}.Many()}
	for _, f := range tree.Fields {
		if f.Key = strings.ToLower(f.Key); !slices.Contains(known, f.Key) {
			l.ignore(f, known)
		} else if err := l.resource(f); err != nil {
			return nil, err
		}
	}
	r := Merge(l.parts...)
	r.Warnings = l.warnings
	return r, nil
}

// resource decodes each rule under the top-level field f as a separate document.
func (l *lenient) resource(f hclconf.Field) error {
	for _, block := range items(f.Value) {
		if block.Kind != hclconf.Object { // such as operator = "read"
			f.Value.Text = strings.ToLower(f.Value.Text)
			return l.decode(objectWith(f, f.Value))
		}
		for _, name := range block.Fields {
			for _, body := range items(name.Value) {
				l.tidy(f.Key, body)
				if err := l.decode(objectWith(f, objectWith(name, body))); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (l *lenient) decode(tree *hclconf.Node) error {
	r, err := decodeRules(tree, l.opts)
	if err == nil {
		l.parts = append(l.parts, r)
	}
	return err
}

// tidy converts a rule's keys and access levels to lower case, and removes unknown keys. If the rule has no "policy" key, the
// unknown keys stay, so that the error can name the misspelled key.
func (l *lenient) tidy(kind string, body *hclconf.Node) {
	known := []string{"policy", "sentinel"}
	if strings.TrimSuffix(kind, "_prefix") == Service.String() {
		known = append(known, "intentions")
	}
	for i := range body.Fields {
		f := &body.Fields[i]
		f.Key, f.Value.Text = strings.ToLower(f.Key), strings.ToLower(f.Value.Text)
	}
	if body.Get("policy") == nil {
		return
	}
	body.Fields = slices.DeleteFunc(body.Fields, func(f hclconf.Field) bool {
		unknown := !slices.Contains(known, f.Key)
		if unknown {
			l.ignore(f, known)
		}
		return unknown
	})
}

func (l *lenient) ignore(f hclconf.Field, known []string) {
	advice := "remove it"
	if kind := strings.TrimSuffix(f.Key, "_prefix"); kind == "namespace" || kind == "partition" {
		advice = "there are no " + kind + "s, so move the rules that should apply out of the block"
	} else if near := hclconf.Nearest(f.Key, known); near != "" {
		advice = `the nearest valid key is "` + near + `"`
	}
	l.warnings.Addf("%s: %.64q has no effect, and neither grants nor denies anything; %s", hclconf.Place(f.KeyRange), f.Key, advice)
}

// items returns the elements of n if n is a list, such as repeated blocks. Otherwise it returns n as the only element.
func items(n *hclconf.Node) []*hclconf.Node {
	if n.Kind == hclconf.List {
		return n.Items
	}
	return []*hclconf.Node{n}
}

// objectWith returns an object whose only field is f, with the given value.
func objectWith(f hclconf.Field, value *hclconf.Node) *hclconf.Node {
	f.Value = value
	return &hclconf.Node{Kind: hclconf.Object, Fields: []hclconf.Field{f}, Range: f.KeyRange}
}
