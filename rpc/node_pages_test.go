package rpc_test

import (
	"fmt"
	"testing"

	"consul.internal/rpc"
)

func TestPaged(t *testing.T) {
	all := []string{"ccccc", "a", "B", "dd", "bb"}
	for bytes, want := range map[int]string{0: "[[ccccc a B dd bb]]", 4: "[[B a bb] [ccccc] [dd]]", 11: "[[B a bb ccccc dd]]"} {
		var pages [][]string
		for p := (rpc.Page{Bytes: bytes}); len(pages) == 0 || p.From != ""; {
			items, next := rpc.Paged(p, all, func(s string) string { return s }, func(s string) int { return len(s) })
			pages, p.From = append(pages, items), next
		}
		if got := fmt.Sprint(pages); got != want {
			t.Errorf("pages of %d bytes: got %s, want %s", bytes, got, want)
		}
	}
}
