package filter

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func TestLongFilterEndsWithItsRequest(t *testing.T) {
	type item struct{ Name string }
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f, err := Compile[item](ctx, strings.Repeat(`Name == "a" or `, 20)+`Name == "b"`)
	if err != nil {
		t.Fatal(err)
	}
	items := []item{{"b"}, {"c"}}
	if got, err := Slice(f, items); len(got) != 1 || err != nil {
		t.Errorf("Slice = %v, %v; want one item", got, err)
	}
	cancel()
	if _, err := Slice(f, items); !errors.Is(err, context.Canceled) {
		t.Errorf("Slice after the request was canceled = %v, want that error", err)
	}
}
