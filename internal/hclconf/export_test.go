package hclconf

import (
	"cmp"
	"maps"
	"slices"
)

// Sorted returns the keys ordered by file name and position.
func (f Positions) Sorted() []string {
	return slices.SortedFunc(maps.Keys(f), func(a, b string) int {
		x, y := f[a], f[b]
		return cmp.Or(cmp.Compare(x.Filename, y.Filename), cmp.Compare(x.Start.Byte, y.Start.Byte), cmp.Compare(a, b))
	})
}

// ParseJSON reads one JSON object into the same tree as Parse.
func ParseJSON(name string, src []byte) (*Node, error) { return Options{}.ParseJSON(name, src) }
