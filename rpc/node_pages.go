package rpc

import (
	"slices"
	"strings"
)

// Page selects a part of a list by the IDs of its items. The zero value selects the whole list. Release 0.8.0 ignores a Page, and its
// reply then names no next page.
type Page struct {
	From  string `cbor:",omitempty"` // the lowest ID
	Bytes int    `cbor:",omitempty"` // the approximate size of the items; a page has at least one item
}

// Paged returns the items on a page, and the From of the next page or "". It does not modify all.
func Paged[T any](p Page, all []T, id func(T) string, size func(T) int) (items []T, next string) {
	if p.Bytes <= 0 {
		return all, ""
	}
	items = slices.DeleteFunc(slices.Clone(all), func(item T) bool { return id(item) < p.From })
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(id(a), id(b)) })
	for i, item := range items {
		if p.Bytes -= size(item); p.Bytes < 0 && i > 0 {
			return items[:i], id(item)
		}
	}
	return items, ""
}
