package generic_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/generic"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/model/capability"
	"consul.internal/test/notes"
)

func TestDeclarations(t *testing.T) {
	seen := map[string]bool{}
	for i, k := range slices.Concat(generic.Kinds(), notes.Kinds()) {
		switch {
		case seen[k.Name] || !regexp.MustCompile(`^[a-z][a-z-]*$`).MatchString(k.Name):
			t.Errorf("%q: give each kind its own name of lower-case letters and hyphens", k.Name)
		case k.Level < capability.Continuity || k.Level > capability.Latest:
			t.Errorf("%s: set Level to that of the release which brings the kind", k.Name)
		case (k.Rights != acl.Operator && k.Rights != acl.ACL) || k.New == nil:
			t.Errorf("%s: set New, and set Rights to acl.Operator or acl.ACL", k.Name)
		case i < len(generic.Kinds()) && !k.Local && !slices.Contains(metrics.Replicated(), k.Name):
			t.Errorf("%s: add it to replicated in internal/metrics/definitions.go", k.Name)
		}
		seen[k.Name] = true
	}
}

func TestParse(t *testing.T) {
	k := notes.Kinds()[0]
	if o, err := k.Parse("a.b", []byte(" {\"text\" : \"<\"}\r\n")); err != nil || string(o.Value) != `{"Text":"<"}` || o.Level != k.Level {
		t.Errorf("got %+v, %v", o, err)
	}
	for _, tt := range []struct{ name, value, want string }{
		{"A", `{"Text": "x"}`, "lower-case"},
		{"a\x00", `{"Text": "x"}`, "lower-case"},
		{"a", ``, "give a JSON object"},
		{"a", `null`, "give a JSON object"},
		{"a", `{"Txet": "x"}`, "Txet"},
		{"a", `{"Text": "x"}}`, "text after"},
		{"a", `{}`, "Text is required"},
		{"a", `{"Text": "` + strings.Repeat("x", generic.MaxValue) + `"}`, "the limit is 4096"},
	} {
		if _, err := k.Parse(tt.name, []byte(tt.value)); !errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q, %.40s: %v, want %q", tt.name, tt.value, err, tt.want)
		}
	}
}

func TestCheckRoom(t *testing.T) {
	for size, room := range map[int]int{10: generic.MaxObjects, generic.MaxValue: generic.MaxBytes / generic.MaxValue} {
		var all []*generic.Object
		for i := range room + 1 {
			all = append(all, &generic.Object{Name: fmt.Sprintf("%05d", i), Value: make([]byte, size-5)})
		}
		if replaced, added := generic.CheckRoom(all[:room], all[0]), generic.CheckRoom(all[:room], all[room]); replaced != nil || added == nil {
			t.Errorf("%d objects of %d bytes: a change gets %v, and one more gets %v", room, size, replaced, added)
		}
	}
}
