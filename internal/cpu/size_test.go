package cpu

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSizeOf(t *testing.T) {
	type entry struct {
		Key   string
		Value []byte
		Flags uint64
		cache []string
	}
	type list struct{ Entries []*entry }
	names := map[string][]string{}
	for i := range 1000 {
		names[fmt.Sprint("service-", i)] = []string{"primary", "version-1"}
	}
	small := &entry{Key: "a/b", Value: []byte("1"), cache: make([]string, 1<<20)}
	for name, value := range map[string]any{
		"many small entries": slices.Repeat([]*entry{small}, 1000),
		"one large entry":    []*entry{{Value: make([]byte, 1<<20)}},
		"a large last entry": append(slices.Repeat([]*entry{small}, 200), &entry{Value: make([]byte, 1<<20)}),
		"an embedded list":   struct{ list }{list{slices.Repeat([]*entry{small}, 1000)}},
		"a map":              names,
		"a text":             strings.Repeat("x", 5000),
		"one small entry":    small,
	} {
		encoded, err := json.Marshal(value)
		if got := SizeOf(value); err != nil || got < len(encoded)/2 || got > 3*len(encoded) {
			t.Errorf("SizeOf(%s) = %d, want about the %d bytes of its JSON (%v)", name, got, len(encoded), err)
		}
	}
	type ring struct{ Next *ring }
	loop := new(ring)
	loop.Next = loop
	for _, value := range []any{nil, (*entry)(nil), []*entry{nil}, map[string]any{"a": nil}, loop} {
		if got := SizeOf(value); got >= Long {
			t.Errorf("SizeOf(%T) = %d, want a short size", value, got)
		}
	}
}
