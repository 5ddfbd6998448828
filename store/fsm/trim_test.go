package fsm

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/capability"
	"consul.internal/store/state"
)

type trimInner struct {
	Old string
	New *struct{ Region string } `cbor:",omitempty" level:"3"`
}

type trimOuter struct {
	Name  string
	One   *trimInner
	Many  []trimInner
	Newer int `cbor:",omitempty" level:"2"`
}

func TestTrim(t *testing.T) {
	f, err := New(state.New(nil), func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	region := &struct{ Region string }{"r1"}
	full := func() *trimOuter {
		return &trimOuter{Name: "n", One: &trimInner{"a", region}, Many: []trimInner{{Old: "b"}, {"c", region}}, Newer: 7}
	}
	for shared, want := range map[capability.Level]*trimOuter{
		1: {Name: "n", One: &trimInner{Old: "a"}, Many: []trimInner{{Old: "b"}, {Old: "c"}}},
		2: {Name: "n", One: &trimInner{Old: "a"}, Many: []trimInner{{Old: "b"}, {Old: "c"}}, Newer: 7},
		3: full(),
	} {
		in := full()
		got, left, err := f.Trim(in, shared)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("level %d: %+v, %v", shared, got, err)
		}
		if wantLeft := map[capability.Level]int{1: 3, 2: 2}[shared]; len(left) != wantLeft {
			t.Errorf("level %d: left out %q", shared, left)
		}
		if !reflect.DeepEqual(in, full()) {
			t.Errorf("level %d: the caller's body has changed", shared)
		}
	}
	if got, left, err := f.Trim(trimOuter{Name: "n"}, 1); err != nil || len(left) > 0 || !reflect.DeepEqual(got, trimOuter{Name: "n"}) {
		t.Errorf("without newer fields: %+v, %q, %v", got, left, err)
	}
	if got := f.trimmer.of(reflect.TypeFor[trimOuter]()).level; got != 3 {
		t.Errorf("the newest field has level %d", got)
	}
}

// fieldsFile lists the fields of all commands that servers of level 1 know.
const fieldsFile = "testdata/fields.txt"

// TestNewFieldsHaveLevels checks that each field that release 0.1.0 did not have has a level,
// and is not encoded while it is empty, so that servers of both versions have equal states.
func TestNewFieldsHaveLevels(t *testing.T) {
	c, err := newCodec(maxNesting)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(fieldsFile)
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Fields(string(text))
	commands := newCommands(c)
	var now []string
	seen := map[reflect.Type]bool{}
	for _, command := range commands {
		if command.level > capability.First {
			continue // servers of level 1 never see it
		}
		fieldsOf(command.body, "", seen, func(path string, f reflect.StructField) {
			if _, leveled := f.Tag.Lookup("level"); !leveled {
				now = append(now, path)
				return
			}
			var level capability.Level
			if _, err := fmt.Sscan(f.Tag.Get("level"), &level); err != nil || level <= capability.First || level > capability.Latest {
				t.Errorf("%s: level %q, want %d to %d", path, f.Tag.Get("level"), capability.First+1, capability.Latest)
			}
			empty, err := cbor.Marshal(reflect.New(reflect.StructOf([]reflect.StructField{{Name: f.Name, Type: f.Type, Tag: f.Tag}})).Interface())
			if err != nil || len(empty) != 1 {
				t.Errorf("%s is encoded while it is empty (%x, %v): add omitempty", path, empty, err)
			}
		})
	}
	for _, path := range now {
		if !slices.Contains(released, path) {
			t.Errorf(`%s is new: add the tag level:"%d" and omitempty`, path, capability.Latest)
		}
	}
	for _, path := range released {
		if !slices.Contains(now, path) {
			t.Errorf("%s is gone: what was stored with it would be lost", path)
		}
	}
}

// fieldsOf calls see for the fields of a type and of all types in it.
func fieldsOf(typ reflect.Type, at string, seen map[reflect.Type]bool, see func(string, reflect.StructField)) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Array || typ.Kind() == reflect.Map {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct || seen[typ] {
		return
	}
	seen[typ] = true
	if typ.Name() != "" {
		at = typ.String()
	}
	for i := range typ.NumField() {
		if f := typ.Field(i); f.IsExported() {
			see(at+"."+f.Name, f)
			fieldsOf(f.Type, at+"."+f.Name, seen, see)
		}
	}
}
